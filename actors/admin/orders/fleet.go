package orders

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

// What consoles ask of each other over the fleet. An order is the random name that its withdrawal goes by.
const (
	statementVerb = "CONSOLE" // statement, order: carry it out as if an admin had given it here
	undoVerb      = "UNDO"    // order: end the PAUSE that it began
	holdVerb      = "HOLD"    // shard, order, milliseconds, primary: make writes wait; answered by a row as holding has it
	releaseVerb   = "RELEASE" // shard, order: let them go on
)

// How long members have to answer.
const (
	pauseLimit = 30 * time.Second // for transactions to end; PAUSE of one process waits without a limit
	undoLimit  = 5 * time.Second
)

// newcomerRounds is how often a PAUSE is repeated for members that keep joining.
const newcomerRounds = 3

// AtEveryMember has every member run a statement, and returns their answers. verb is its first word. PAUSE needs PauseFleet instead.
func (x *Command) AtEveryMember(verb, text string) ([]cluster.Answer, error) {
	answers, err := x.sendStatement(ask.MemberLimit, verb, text, rand.Text())
	if err != nil {
		return nil, err
	}
	if verb == "RESUME" {
		x.tellWhatStaysPaused()
	}
	if failed := failures(verb, answers); failed != nil {
		return nil, failed.WithHint("The command took effect on the members that answered ok.")
	}
	return answers, nil
}

// tellWhatStaysPaused follows a RESUME FLEET. No restart ends a pause of the fleet, so the operator must learn what does.
func (x *Command) tellWhatStaysPaused() {
	if x.o.IsPaused("") {
		x.notice("all databases stay paused until RESUME FLEET")
	}
	for _, name := range slices.Sorted(slices.Values(x.o.PausedDatabases())) {
		x.notice(fmt.Sprintf(`database %s stays paused until RESUME "%s" FLEET`, name, strings.ReplaceAll(name, `"`, `""`)))
	}
	r, _ := x.callRoll() // The command has taken effect, so it does not fail for want of a notice.
	if r == nil {
		return
	}
	for _, name := range r.missing {
		x.notice("member " + name + " is missing: if it is paused, it resumes when it is back in contact")
	}
}

// PauseFleet has every member run a PAUSE statement, and undoes it unless all succeed. The members in without need not take part.
func (x *Command) PauseFleet(text string, without []string) ([]cluster.Answer, error) {
	r, err := x.callRoll()
	if err := firstError(err, r.checkNames(without), r.complete(without)); err != nil {
		return nil, leaves(err, "Nothing was paused; what was paused before stays paused.")
	}
	order := rand.Text()
	answers, err := x.sendStatement(pauseLimit+ask.ReturnLimit, "PAUSE", text, order)
	if err != nil {
		return nil, leaves(err, x.undo(order))
	}
	answers = x.askNewcomers(answers, text, order)
	if failed := failures("PAUSE", answers); failed != nil {
		return nil, failed.WithHint(x.undo(order))
	}
	if err := x.stillWhole(answers, without); err != nil {
		return nil, leaves(err, x.undo(order))
	}
	return answers, nil
}

// askNewcomers repeats a PAUSE for the members that have joined while it waited, and adds their answers. stillWhole reports those that
// it has not reached.
func (x *Command) askNewcomers(answers []cluster.Answer, text, order string) []cluster.Answer {
	for range newcomerRounds {
		if failures("PAUSE", answers) != nil {
			break
		}
		if r, err := x.callRoll(); err != nil || r.unasked(answers) == "" {
			break
		}
		select {
		case <-x.ctx.Done():
			return answers
		case <-time.After(heartbeat): // This member may not be in contact with the newcomer yet.
		}
		again, _ := x.everywhere(pauseLimit+ask.ReturnLimit, statementVerb, text, order)
		for _, a := range again {
			if !slices.ContainsFunc(answers, func(earlier cluster.Answer) bool { return earlier.Boot == a.Boot }) {
				answers = append(answers, a)
			}
		}
	}
	return answers
}

func (x *Command) sendStatement(limit time.Duration, verb, text, order string) ([]cluster.Answer, error) {
	isForPort := verb == "PAUSE" || verb == "RESUME"
	if x.ops.Fleet() == nil && (!isForPort || len(x.ops.Others(x.ctx, "", nil)) == 0) {
		x.notice("no fleet is configured: " + verb + " applies to this process only")
	}
	return x.everywhere(limit, statementVerb, text, order)
}

// failures is the error of a statement that has failed at some members, or nil.
func failures(verb string, answers []cluster.Answer) *pgerr.Error {
	failed := 0
	for _, a := range answers {
		if a.Err != "" {
			failed++
		}
	}
	if failed == 0 {
		return nil
	}
	return pgerr.ConsoleError(fmt.Sprintf("%s failed on %d of %d members", verb, failed, len(answers))).WithDetail(inLines(answers))
}

// inLines tells what each member answered, in the detail of an error.
func inLines(answers []cluster.Answer) string {
	var lines []string
	for _, a := range answers {
		result := a.Err
		if result == "" {
			result = "ok"
		}
		lines = append(lines, memberLine(a, result))
	}
	return strings.Join(lines, "\n")
}

// memberLine puts the name of the member that has answered before a text. A process outside a fleet has no such name.
func memberLine(a cluster.Answer, text string) string {
	name := strings.TrimSpace(a.Member + " " + a.Address)
	if name == "" {
		return text
	}
	return name + ": " + text
}

// What a PAUSE FLEET that failed leaves.
const (
	wasUndone   = "It was undone: the members have resumed what this command paused; what was paused before stays paused."
	stillPaused = "It could not be undone at every member: check SHOW STATE on each, and run RESUME."
)

// leaves says in the detail of an error what is the case now.
func leaves(err error, state string) *pgerr.Error {
	e := ask.AsError(err)
	return e.WithDetail(strings.TrimPrefix(e.Detail+"\n"+state, "\n"))
}

// undo ends what a PAUSE FLEET has begun at any member, and says what is left of it. The session may be gone by then, so
// undo has its own context.
func (x *Command) undo(order string) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(x.ctx), undoLimit)
	defer cancel()
	answers, err := x.o.everywhere(ctx, undoLimit, undoVerb, order)
	if err != nil || slices.ContainsFunc(answers, func(a cluster.Answer) bool { return a.Err != "" }) {
		x.o.log.Error().Err(err).Str("answers", inLines(answers)).Msg("PAUSE FLEET could not be undone at every member: check SHOW STATE on each, and give RESUME")
		return stillPaused
	}
	return wasUndone
}

// everywhere has every member do something, or this process where there is no fleet. Without an error each has answered
// or is said not to have.
func (o *Orders) everywhere(ctx context.Context, limit time.Duration, verb string, args ...string) ([]cluster.Answer, error) {
	if o.ops.Fleet() != nil {
		return ask.Members(ctx, o.ops, limit, verb, args...)
	}
	own, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	rows, err := o.Perform(own, "", verb, args)
	if err != nil {
		return []cluster.Answer{{Err: ask.InOneLine(ask.AsError(err))}}, nil
	}
	answers := []cluster.Answer{{Rows: rows}}
	// The order is in the book by now. So a successor is either found here, or finds the order when it starts.
	if reachesPort(verb, args) {
		answers = append(answers, o.ops.OperateOnPort(ctx, limit, verb, args)...)
	}
	return answers, nil
}

// everywhere is Orders.everywhere for as long as the session is there.
func (x *Command) everywhere(limit time.Duration, verb string, args ...string) ([]cluster.Answer, error) {
	answers, err := x.o.everywhere(x.ctx, limit, verb, args...)
	if x.ctx.Err() != nil { // then answers are missing because the session has ended
		return answers, context.Cause(x.ctx)
	}
	return answers, err
}

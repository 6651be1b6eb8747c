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

// These are the requests that the members' consoles send each other. The comment on each lists its arguments. The argument named "order" is
// a random ID, by which the command can be withdrawn.
const (
	statementVerb    = "CONSOLE" // statement, order: run the statement as if an admin had given it here; answer: a row for each notice
	undoPauseVerb    = "UNDO"    // order: end the PAUSE that this order began
	pauseWritesVerb  = "HOLD"    // shard, order, milliseconds, primary, optional forceVerb: make writes wait; answer: holding.row
	resumeWritesVerb = "RELEASE" // shard, order: let the waiting writes continue
)

// How long members have to answer.
const (
	fleetPauseTimeout = 30 * time.Second // for transactions to end; PAUSE of one process waits without a limit
	undoPauseTimeout  = 5 * time.Second
)

// maxNewMemberRetries is how often a PAUSE is repeated for members that keep joining.
const maxNewMemberRetries = 3

// RunStatementOnAllMembers has every member run a console statement, and returns their answers. verb is the statement's first word. For
// PAUSE, use PauseFleet instead.
func (x *Command) RunStatementOnAllMembers(verb, text string) ([]cluster.Answer, error) {
	answers, err := x.broadcastStatement(ask.MemberTimeout, verb, text, rand.Text())
	if err != nil {
		return nil, err
	}
	switch verb {
	case "RESUME":
		x.reportRemainingPauses()
	case "RELOAD":
		x.passOnNotices(answers)
	}
	if failed := memberFailuresError(verb, answers); failed != nil {
		return nil, failed.WithHint("The command took effect on the members that answered ok.")
	}
	return answers, nil
}

// passOnNotices sends each distinct notice of the members once, with the names of those that gave it.
func (x *Command) passOnNotices(answers []cluster.Answer) {
	var texts []string
	members := map[string][]string{}
	for _, a := range answers {
		for _, text := range slices.Concat(a.Rows...) {
			if members[text] == nil {
				texts = append(texts, text)
			}
			members[text] = append(members[text], a.Member)
		}
	}
	for _, text := range texts {
		if names := strings.Trim(strings.Join(members[text], ", "), ", "); names != "" { // Without a fleet, this process has no name.
			text = names + ": " + text
		}
		x.notice(text)
	}
}

// reportRemainingPauses sends a notice for each pause that may still be in force after a RESUME FLEET. A restart does not end a fleet
// pause, so the operator must be told what does.
func (x *Command) reportRemainingPauses() {
	if x.orders.HasOwnPause("") {
		x.notice("all databases stay paused until RESUME FLEET")
	}
	for _, name := range slices.Sorted(slices.Values(x.orders.PausedDatabases())) {
		x.notice(fmt.Sprintf(`database %s stays paused until RESUME "%s" FLEET`, name, strings.ReplaceAll(name, `"`, `""`)))
	}
	r, _ := x.fetchRoster() // The command has already taken effect, so it must not fail just because a notice cannot be given.
	if r == nil {
		return
	}
	for _, name := range r.missing {
		x.notice("member " + name + " is missing: if it is paused, it resumes when it is back in contact")
	}
}

// PauseFleet has every member run a PAUSE statement, and undoes the pause unless all members succeed. The parameter without names the
// missing members that need not take part.
func (x *Command) PauseFleet(text string, without []string) ([]cluster.Answer, error) {
	r, err := x.fetchRoster()
	if err := firstError(err, r.checkWithoutNames(without), r.checkNoneMissing(without)); err != nil {
		return nil, withStateDetail(err, "Nothing was paused; what was paused before stays paused.")
	}
	order := rand.Text()
	answers, err := x.broadcastStatement(fleetPauseTimeout+ask.ReplyTransitTime, "PAUSE", text, order)
	if err != nil {
		return nil, withStateDetail(err, x.undoFleetPause(order))
	}
	answers = x.pauseNewMembers(answers, text, order)
	if failed := memberFailuresError("PAUSE", answers); failed != nil {
		return nil, failed.WithHint(x.undoFleetPause(order))
	}
	if err := x.checkRosterUnchanged(answers, without); err != nil {
		return nil, withStateDetail(err, x.undoFleetPause(order))
	}
	return answers, nil
}

// pauseNewMembers repeats a PAUSE for the members that joined while the PAUSE was waiting, and adds their answers. checkRosterUnchanged
// later reports any member that was still not reached.
func (x *Command) pauseNewMembers(answers []cluster.Answer, text, order string) []cluster.Answer {
	for range maxNewMemberRetries {
		if memberFailuresError("PAUSE", answers) != nil {
			break
		}
		if r, err := x.fetchRoster(); err != nil || r.firstUnaskedMember(answers) == "" {
			break
		}
		select {
		case <-x.ctx.Done():
			return answers
		case <-time.After(heartbeat): // This member may not be in contact with the new member yet.
		}
		again, _ := x.runOnAllMembers(fleetPauseTimeout+ask.ReplyTransitTime, statementVerb, text, order)
		for _, a := range again {
			if !slices.ContainsFunc(answers, func(earlier cluster.Answer) bool { return earlier.Boot == a.Boot }) {
				answers = append(answers, a)
			}
		}
	}
	return answers
}

func (x *Command) broadcastStatement(limit time.Duration, verb, text, order string) ([]cluster.Answer, error) {
	isForPort := verb == "PAUSE" || verb == "RESUME" || verb == "RELOAD"
	if x.ops.Fleet() == nil && (!isForPort || len(x.ops.ContactPeerProcesses(x.ctx, "", nil)) == 0) {
		x.notice("no fleet is configured: " + verb + " applies to this process only")
	}
	return x.runOnAllMembers(limit, statementVerb, text, order)
}

// memberFailuresError returns an error if the statement has failed at any member, and nil otherwise.
func memberFailuresError(verb string, answers []cluster.Answer) *pgerr.Error {
	failed := 0
	for _, a := range answers {
		if a.Err != "" {
			failed++
		}
	}
	if failed == 0 {
		return nil
	}
	return pgerr.ConsoleError(fmt.Sprintf("%s failed on %d of %d members", verb, failed, len(answers))).WithDetail(formatMemberAnswers(answers))
}

// formatMemberAnswers returns a line for each member with its result, for the detail of an error.
func formatMemberAnswers(answers []cluster.Answer) string {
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

// memberLine prefixes text with the name and address of the member that gave the answer. Without a fleet, this process's own answer has
// neither, and gets no prefix.
func memberLine(a cluster.Answer, text string) string {
	name := strings.TrimSpace(a.Member + " " + a.Address)
	if name == "" {
		return text
	}
	return name + ": " + text
}

// These texts describe the state that a failed PAUSE FLEET leaves behind.
const (
	pauseUndoneText    = "It was undone: the members have resumed what this command paused; what was paused before stays paused."
	pauseNotUndoneText = "It could not be undone at every member: check SHOW STATE on each, and run RESUME."
)

// withStateDetail appends state, a description of what is in force after the failure, to the detail of an error.
func withStateDetail(err error, state string) *pgerr.Error {
	e := ask.ToClientError(err)
	return e.WithDetail(strings.TrimPrefix(e.Detail+"\n"+state, "\n"))
}

// undoFleetPause ends, at every member, the pause that a PAUSE FLEET has begun. It returns a text that says whether it succeeded
// everywhere. It uses its own context, because the command may have been cancelled by then.
func (x *Command) undoFleetPause(order string) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(x.ctx), undoPauseTimeout)
	defer cancel()
	answers, err := x.orders.runOnAllMembers(ctx, undoPauseTimeout, undoPauseVerb, order)
	if err != nil || slices.ContainsFunc(answers, func(a cluster.Answer) bool { return a.Err != "" }) {
		x.orders.log.Error().Err(err).Str("answers", formatMemberAnswers(answers)).Msg("PAUSE FLEET could not be undone at every member: check SHOW STATE on each, and give RESUME")
		return pauseNotUndoneText
	}
	return pauseUndoneText
}

// runOnAllMembers has every member perform an operation. Without a fleet, this process performs it, and for some operations so do the other
// processes on its port. If the error is nil, each member has an entry: its answer, or an Err that says that it did not answer.
func (o *Orders) runOnAllMembers(ctx context.Context, limit time.Duration, verb string, args ...string) ([]cluster.Answer, error) {
	if o.ops.Fleet() != nil {
		return ask.RunOnAllMembers(ctx, o.ops, limit, verb, args...)
	}
	own, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	rows, err := o.HandleMemberRequest(own, "", verb, args)
	if err != nil {
		return []cluster.Answer{{Err: ask.ErrorAsOneLine(ask.ToClientError(err))}}, nil
	}
	answers := []cluster.Answer{{Rows: rows}}
	// The order has been recorded in the fleet orders by now. A successor process is therefore either found here, or finds the order when
	// it starts.
	if appliesToPeerProcesses(verb, args) {
		answers = append(answers, o.ops.RunOnPeerProcesses(ctx, limit, verb, args)...)
	}
	return answers, nil
}

// runOnAllMembers calls Orders.runOnAllMembers with the command's context, so it fails if the command is cancelled.
func (x *Command) runOnAllMembers(limit time.Duration, verb string, args ...string) ([]cluster.Answer, error) {
	answers, err := x.orders.runOnAllMembers(x.ctx, limit, verb, args...)
	if x.ctx.Err() != nil { // Any missing answers are then due to the cancellation.
		return answers, context.Cause(x.ctx)
	}
	return answers, err
}

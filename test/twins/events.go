package twins

import "slices"

// An event is a documented difference that changes what happens afterwards, so it is not enough to accept one answer. The
// direct run has to bring about the same event, and then give all further answers and rows of the record.
type event struct {
	kind listed
	step int
	// message is the one that the event comes before. It is 0 for an event before the whole step.
	message int
}

// happens decides whether this direct run has an event that the documentation allows. suggested is what the record makes
// likely. It only saves direct runs: if it is wrong, the search tries the opposite.
func (r *replay) happens(e event, suggested bool) bool {
	r.events = append(r.events, e)
	if suggested == r.reversed[e] {
		return false
	}
	r.accepted[e.kind]++
	return true
}

// isCancelled reports whether the direct run leaves out the messages of a step, because their client closed its socket without
// Terminate. Messages that race with the close are either carried out completely or not at all.
func (r *replay) isCancelled(i int) bool {
	step := r.Steps[i]
	if step.Leave == interrupts {
		r.accepted[cancelledAtClose]++
		return true
	}
	racesWithClose := len(step.Messages) > 0 && (step.Leave == closes || step.Leave == resets)
	return racesWithClose && r.happens(event{kind: cancelledAtClose, step: i}, true)
}

// commitIsMissed reports whether the direct run postpones the commit of step i until the next step is done.
func (r *replay) commitIsMissed(i int) bool {
	if !r.hasStandby || !r.Steps[i].Unreplayed || i+1 == len(r.Steps) {
		return false
	}
	next := r.Steps[i+1]
	c := r.clients[next.Client]
	return c != nil && mayMissCommit(c, next) && r.happens(event{kind: missedCommit, step: i}, true)
}

// mayMissCommit reports whether a step is one read inside of a READ ONLY transaction that has begun before.
func mayMissCommit(c *client, step Step) bool {
	isOneRead := len(step.Messages) == 1 && step.Messages[0].Kind == query && step.Messages[0].SQL == readLogged.sql
	return isOneRead && c.inReadOnlyTransaction()
}

// unloggedMessage is what a standby says when a statement reads an unlogged table.
const unloggedMessage = "cannot access temporary or unlogged relations during recovery"

// failedForUnloggedTable reports whether a message got that error through Fencepost.
func (r *record) failedForUnloggedTable(at place) bool {
	seen := r.seen[at.step]
	return at.message < len(seen) && slices.Contains(seen[at.message], "ERROR 0A000 "+unloggedMessage)
}

// refuseUnloggedTable makes such a message fail in the direct session too, if the documentation allows the error there.
// Otherwise it sends the message as it is, and the answers differ.
func (r *replay) refuseUnloggedTable(at place, c *client) (answer, error) {
	const refusal = "SELECT public.refuse_unlogged()"
	m := r.Steps[at.step].Messages[at.message]
	var messages []Message
	switch {
	case !r.hasStandby || c.textOf(m) != readUnlogged.sql || !continuesOnStandby(c):
		messages = []Message{m}
	case m.Kind == query:
		r.accepted[unloggedTable]++
		messages = []Message{{Kind: query, SQL: refusal}}
	default:
		r.accepted[unloggedTable]++
		messages = []Message{
			{Kind: closeStatement, Name: "aside"},
			{Kind: parse, Name: "aside", SQL: refusal},
			{Kind: bind, Name: "aside", Portal: m.Portal},
		}
	}
	answers, err := c.exchange(messages...)
	if err != nil {
		return answer{}, err
	}
	return answers[len(answers)-1], nil
}

// continuesOnStandby reports whether a message is in a READ ONLY transaction and is not part of its first statement. If the
// standby refuses the first statement, Fencepost has to begin the transaction again on the primary.
func continuesOnStandby(c *client) bool {
	return c.inReadOnlyTransaction() && c.usedTransaction
}

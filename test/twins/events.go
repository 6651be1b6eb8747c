package twins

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

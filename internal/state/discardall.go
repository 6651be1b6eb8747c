package state

import "fencepost/internal/sqltext"

// discardAllTracker tracks a client's DISCARD ALL statements, by which the client gives up even the state that no query shows. Some drivers
// send DISCARD ALL in one write with their next statement, and the state that this next statement creates must be kept.
type discardAllTracker struct {
	sent, done int
	// changedAfterwards is set if a statement after the last DISCARD ALL may have changed state that the server does not report.
	// unmovableAfterwards is set if a statement after it has the effect sqltext.LeavesInvisibleState.
	changedAfterwards, unmovableAfterwards bool
}

func (d discardAllTracker) allSucceeded() bool { return d.sent > 0 && d.done == d.sent }

// addEffects records the effects that a statement may have, and updates the tracking of DISCARD ALL.
func (c *PossibleChanges) addEffects(does sqltext.SessionEffects) {
	const discardAll = sqltext.ResetsAll | sqltext.DeallocatesAll
	c.effects |= does
	if does&discardAll == discardAll {
		c.discards = discardAllTracker{sent: c.discards.sent + 1, done: c.discards.done}
	} else if does&^(sqltext.ChangesSettings|sqltext.AffectsParsing) != 0 {
		c.discards.changedAfterwards = true
	}
	if does&sqltext.LeavesInvisibleState != 0 {
		c.discards.unmovableAfterwards = true
	}
}

// NoteDiscardAllDone records that the server has sent the command tag of a DISCARD ALL.
func (c *PossibleChanges) NoteDiscardAllDone() { c.discards.done++ }

// EndedWithDiscardAll reports whether there was a DISCARD ALL, every one has succeeded, and no statement after the last may have changed
// state that the server does not report. The client then has no state that an Inspection would find.
func (c *PossibleChanges) EndedWithDiscardAll() bool {
	return c.discards.allSucceeded() && !c.discards.changedAfterwards
}

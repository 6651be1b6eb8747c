package state

import "fencepost/internal/sqltext"

// discards follows DISCARD ALL, by which a client gives up even the state that no query shows. Some drivers send it in one write with
// their next statement, whose state must stay.
type discards struct {
	sent, done int
	// isFollowed says that a statement after the last one may have changed what the server does not report. sticksAgain says that one Sticks.
	isFollowed, sticksAgain bool
}

func (d discards) haveSucceeded() bool { return d.sent > 0 && d.done == d.sent }

// note adds what a statement may do.
func (c *Changes) note(does sqltext.Does) {
	const discardAll = sqltext.ResetsAll | sqltext.Clears
	c.does |= does
	if does&discardAll == discardAll {
		c.discards = discards{sent: c.discards.sent + 1, done: c.discards.done}
	} else if does&^(sqltext.Sets|sqltext.Reinterprets) != 0 {
		c.discards.isFollowed = true
	}
	if does&sqltext.Sticks != 0 {
		c.discards.sticksAgain = true
	}
}

// NoteDiscarded notes the command tag of DISCARD ALL.
func (c *Changes) NoteDiscarded() { c.discards.done++ }

// EndWithDiscard reports whether the client is known to have nothing that a Question would find.
func (c *Changes) EndWithDiscard() bool { return c.discards.haveSucceeded() && !c.discards.isFollowed }

package frontend

import (
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// unanswered is what may become of a transaction block if its server vanishes now, judged by the messages sent since the
// server was last at rest. Whoever is told that a block was not committed may repeat it, so all that is not certain counts
// as a commit. It is kept only inside a block; outside of one everything may commit.
type unanswered uint8

const (
	mayCommit   unanswered = 1 << iota // something of it may commit
	blockOver                          // the block is rolled back: what follows is not inside it
	rollsBack                          // the unnamed statement, if executed, rolls the block back
	parsed                             // the unnamed statement was parsed since the last Sync: its text was seen
	bound                              // … and the unnamed portal bound to it
	sinceUnsure = parsed | bound
)

// with adds a message that begins in m. e is the sqltext.Effect of its text, if it has one.
func (u unanswered) with(m *wire.Fragment, e sqltext.Effect) unanswered {
	if u&mayCommit != 0 {
		return u
	}
	switch m.Type {
	case wire.MsgQuery, wire.MsgParse, wire.MsgBind, wire.MsgExecute, wire.MsgFunctionCall:
		if !m.Last {
			return u | mayCommit // it is in pieces
		}
	case wire.MsgSync: // behind it the unnamed ones are those of before, should an error have skipped the new ones
		return u &^ sinceUnsure
	default:
		return u
	}
	switch m.Type {
	case wire.MsgQuery:
		return u.run(e) &^ sinceUnsure
	case wire.MsgParse:
		return u.parse(m.Body, e)
	case wire.MsgBind:
		// Of a named statement, or one parsed earlier, the text is not known any more.
		u &^= bound
		if u&parsed != 0 && len(m.Body) > 1 && m.Body[0] == 0 && m.Body[1] == 0 {
			u |= bound
		}
		return u
	case wire.MsgExecute:
		return u.execute(m.Body)
	}
	return u.run(sqltext.Stays) // a FunctionCall
}

func (u unanswered) parse(body []byte, e sqltext.Effect) unanswered {
	switch {
	case len(body) == 0 || body[0] != 0:
		return u // a named statement does nothing before a Bind names it
	case e == sqltext.MayCommit:
		u |= mayCommit
	case e == sqltext.RollsBack:
		u |= rollsBack
	}
	return u | parsed
}

func (u unanswered) execute(body []byte) unanswered {
	switch {
	case u&bound == 0 || len(body) == 0 || body[0] != 0:
		return u | mayCommit
	case u&rollsBack != 0:
		return u.run(sqltext.RollsBack)
	}
	return u.run(sqltext.Stays)
}

// run adds a text that is executed.
func (u unanswered) run(e sqltext.Effect) unanswered {
	switch {
	case e == sqltext.Nothing:
		return u
	case e == sqltext.MayCommit || u&blockOver != 0:
		return u | mayCommit
	case e == sqltext.RollsBack:
		return u | blockOver
	}
	return u
}

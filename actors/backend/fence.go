package backend

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/conversation"
	"fencepost/internal/ownsql"
	"fencepost/internal/role"
	"fencepost/internal/wire"
)

// fence is a fence under way.
type fence struct {
	id    uint64
	asked time.Time
	rows  int
	check bool   // see Fence
	brief bool   // role.AuroraRecheckQuery was sent
	proof *Proof // of the first row
	err   error  // the first thing that went wrong
}

var errNotIdle = errors.New("fence: the backend is not idle")

// startFence sends the identity query that the login found the server to understand.
func (b *Backend) startFence(m *Fence) {
	switch {
	case b.phase == gone:
		return // Lost answers, or DialFailed did
	case b.phase != idle || !b.Cancels.allowsNextHolder():
		b.send(&Fenced{Backend: b, ID: m.ID, Err: errNotIdle})
		return
	}
	b.phase = fencing
	b.fence = &fence{id: m.ID, check: m.Check, brief: m.Brief && b.proof != nil, asked: b.loop.Now()}
	b.conversation.Reset()
	b.conversation.NoteSent(wire.MsgQuery)
	sql := ownsql.Prologue + cmp.Or(b.login.Query, role.IdentityQuery)
	if m.Check {
		sql = m.Query
	} else if b.fence.brief {
		sql = ownsql.Prologue + role.AuroraRecheckQuery
	}
	b.writes = false // of the last lease
	b.conn.Write(wire.AppendQuery(nil, sql))
}

// answersFence reports whether a message of type typ may come between a fence's query and its ReadyForQuery.
func answersFence(typ byte) bool {
	switch typ {
	case wire.MsgRowDescription, wire.MsgCommandComplete, wire.MsgEmptyQueryResponse:
		return true
	}
	return false
}

// fenceRows takes rows of the answer.
func (b *Backend) fenceRows(a *conversation.Answer) {
	f := b.fence
	f.rows++
	if f.check {
		return
	}
	body := a.Body()
	if f.rows > 1 || a.IsUnfinished || wire.HeaderSize+len(body) < len(a.Bytes) {
		f.fail(errNotOneRow)
		return
	}
	var row pgproto3.DataRow
	if err := row.Decode(body); err != nil {
		f.fail(err)
		return
	}
	if f.brief {
		if b.proof != nil && b.proof.MatchesAuroraRecheckRow(row.Values) {
			f.proof = b.proof
		}
		return
	}
	id, err := role.ParseIdentity(row.Values)
	if err != nil {
		f.fail(err)
		return
	}
	f.proof = &Proof{Identity: id, Asked: f.asked}
}

func (f *fence) fail(err error) {
	if f.err == nil {
		f.err = fmt.Errorf("fence: %w", err)
	}
}

// fenceDone tells the lane what the server has answered. Without an answer that makes sense nothing is known any more,
// whatever was known before.
func (b *Backend) fenceDone() {
	f := b.fence
	if f.rows == 0 && !f.check {
		f.fail(errNotOneRow)
	}
	b.fence, b.phase, b.idleSince = nil, idle, b.clock.Now()
	confirmsProof := f.proof != nil && b.proof != nil
	if f.brief && f.err == nil && !confirmsProof {
		b.startFence(&Fence{ID: f.id}) // something has changed: the whole query says what
		return
	}
	answered := time.Now()
	if f.err != nil {
		b.proof = nil
	} else if !f.check && !f.brief {
		f.proof.Answered = answered
		b.setProof(f.proof)
	}
	b.send(&Fenced{Backend: b, ID: f.id, Asked: f.asked, Answered: answered, HasRows: f.rows > 0, Err: f.err})
}

func (b *Backend) setProof(p *Proof) {
	b.proof = p
	if p != nil {
		p.Dialled = b.dialledAt
		p.Query = b.login.Query
	}
	b.shadowed = b.shadowed || p != nil && p.BackendPID != b.login.PID
	if p != nil && !p.InRecovery {
		b.promotion.outOfRecovery = true
	}
}

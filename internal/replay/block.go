package replay

import (
	"bytes"
	"encoding/binary"

	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Statements are a client's prepared statements, which a Block changes without a server.
type Statements interface {
	Text(name []byte) []byte
	// Define and Forget do what Parse and Close do.
	Define(name, text []byte) *pgerr.Error
	Forget(name []byte)
}

// Block answers for a transaction block whose server is gone, as PostgreSQL does for a failed one. The first refusal says that
// the block is lost, the later ones are 25P02. A COMMIT that comes before any refusal fails, and ends the block.
type Block struct {
	Lost *pgerr.Error
	// Failed: the client knows the block as a failed one.
	Failed bool
	// Over: the client has ended the block.
	Over bool

	told   bool
	portal string // the last one bound
	bound  Kind   // its statement: Commit or Rollback, else there is none
}

// Status is for the next ReadyForQuery.
func (b *Block) Status() byte {
	switch {
	case b.Over:
		return wire.TxIdle
	case b.Failed:
		return wire.TxFailed
	}
	return wire.TxOpen
}

// Answer takes the message that p begins with, whose header is complete. It returns the answer and the message's length, or an
// error for the request, or nothing if more bytes must come.
func (b *Block) Answer(p []byte, s Statements) (out []byte, n int, e *pgerr.Error) {
	if size := binary.BigEndian.Uint32(p[1:]); size < 4 || size > sqltext.MaxRead {
		return nil, 0, b.refusal()
	}
	typ, body, n := message(p)
	if n > 0 {
		out, e = b.answer(typ, body, s)
	}
	b.Failed = b.Failed || e != nil
	return out, n, e
}

func (b *Block) answer(typ byte, body []byte, s Statements) ([]byte, *pgerr.Error) {
	name, rest := cut(body)
	statement, ofStatement := bytes.CutPrefix(name, []byte{wire.ObjectStatement})
	switch typ {
	case wire.MsgSync:
		return wire.AppendReadyForQuery(nil, b.Status()), nil
	case wire.MsgQuery:
		s.Forget(nil)
		if k := ends(body); k != Opaque {
			out, e := b.end(k)
			return wire.AppendReadyForQuery(out, b.Status()), e
		}
		return nil, b.refuse(body)
	case wire.MsgParse:
		if ends(rest) != Opaque {
			return empty(wire.MsgParseComplete), s.Define(name, rest)
		}
		if len(name) == 0 {
			s.Forget(nil)
		}
		return nil, b.refuse(rest)
	case wire.MsgBind:
		statement, _ = cut(rest)
		if b.portal, b.bound = string(name), ends(s.Text(statement)); b.bound != Opaque {
			return empty(wire.MsgBindComplete), nil
		}
		return nil, b.refuse(s.Text(statement))
	case wire.MsgDescribe:
		if ofStatement && ends(s.Text(statement)) != Opaque {
			return append([]byte{wire.MsgParameterDescription, 0, 0, 0, 6, 0, 0}, empty(wire.MsgNoData)...), nil
		}
		if b.bound != Opaque && string(name) == string(rune(wire.ObjectPortal))+b.portal {
			return empty(wire.MsgNoData), nil
		}
	case wire.MsgExecute:
		if b.bound != Opaque && string(name) == b.portal {
			return b.end(b.bound)
		}
	case wire.MsgClose:
		if ofStatement {
			s.Forget(statement)
		}
		return empty(wire.MsgCloseComplete), nil
	}
	return nil, b.refusal()
}

func empty(typ byte) []byte { return []byte{typ, 0, 0, 0, 4} }

// ends is Commit or Rollback for a text that has nothing else, and Opaque for all others.
func ends(text []byte) Kind {
	if k := kinds[facts(text).Kind]; k == Commit || k == Rollback {
		return k
	}
	return Opaque
}

func (b *Block) end(k Kind) ([]byte, *pgerr.Error) {
	if b.Over = true; k == Commit && !b.told {
		return nil, b.Lost
	}
	return wire.AppendCommandComplete(nil, "ROLLBACK"), nil
}

// refuse ends the session at a text that would leave the block and go on (AND CHAIN, "ROLLBACK; BEGIN"): its client might
// otherwise be refused for ever.
func (b *Block) refuse(text []byte) *pgerr.Error {
	switch f := facts(text); {
	case f.Is(sqltext.EndsFirst):
		return b.Lost.Fatal()
	case f.Is(sqltext.Rewinds): // the savepoint is lost as well
		b.told = false
	}
	return b.refusal()
}

func (b *Block) refusal() *pgerr.Error {
	if b.told {
		return pgerr.TransactionAborted()
	}
	b.told, b.Failed = true, true
	return b.Lost
}

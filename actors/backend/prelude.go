package backend

import (
	"slices"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Prelude is a transaction of ours that travels in front of a client's request, in the same write; immutable. It has no Sync, so a server
// that fails it skips the request, and it has committed before the request begins (docs/decisions/0040-preludes.md).
type Prelude struct {
	messages   []byte
	statements int
	settings   state.Settings // the connection's, behind it
	removes    Leftovers
}

// NewPrelude makes one of statements that lead to settings and remove leftovers.
func NewPrelude(statements []string, settings state.Settings, removes Leftovers) *Prelude {
	p := &Prelude{statements: len(statements) + 2, settings: settings, removes: removes}
	// The last client's defaults still hold, and under SERIALIZABLE, READ ONLY, DEFERRABLE a SELECT waits for other transactions.
	for _, sql := range slices.Concat([]string{"BEGIN ISOLATION LEVEL READ COMMITTED"}, statements, []string{"COMMIT"}) {
		p.messages = slices.Concat(p.messages, encode(&pgproto3.Parse{Query: sql}), encode(&pgproto3.Bind{}), encode(&pgproto3.Execute{}))
	}
	return p
}

// MaxPreceded bounds a request that travels behind a Prelude.
const MaxPreceded = 32 << 10

// preceding is a Prelude on its way.
type preceding struct {
	Prelude
	begin   Begin // behind it
	overrun bool  // answers came with the server's last word
	unsent  bool
	owed    int    // command tags, and the answer to a Close
	request []byte // the client's own words, in case the server skips them
	out     []byte

	// Servers report parameters in front of ReadyForQuery, whoever has changed them, and only if they differ from the last report. So
	// until then no report passes, and the client is told what differs from what it was told before.
	muted   bool
	told    Told
	scanner wire.Scanner
	hidden  bool // the present message
}

// Precede has p sent in front of the next Write, which must be all or the beginning of request. The server is at rest. Nothing more may
// be written while it is Preceding.
func (b *Backend) Precede(p *Prelude, request []byte, told Told) {
	b.prelude = preceding{Prelude: *p, unsent: true, request: append(b.prelude.request[:0], request...), out: b.prelude.out, told: told}
}

// Preceded is the length of the request that was given to Precede, until the server has answered it; else 0.
func (b *Backend) Preceded() int {
	if !b.prelude.unsent && !b.prelude.muted {
		return 0
	}
	return len(b.prelude.request)
}

// Removing is what a prelude that is on its way removes before any request runs.
func (b *Backend) Removing() Leftovers {
	if b.Preceded() == 0 {
		return 0
	}
	return b.prelude.removes
}

// Preceding reports whether the server may still skip the request.
func (b *Backend) Preceding() bool { return b.prelude.owed > 0 }

// Skipped is the request that was given to Precede, for a holder that has Seen.Skipped.
func (b *Backend) Skipped() []byte { return b.prelude.request }

// inFront returns what is written for p.
func (s *preceding) inFront(p []byte) []byte {
	s.unsent, s.owed, s.muted = false, s.statements+begins[s.begin].owed, true
	s.out = append(append(append(s.out[:0], s.messages...), begins[s.begin].messages...), p...)
	return s.out
}

// preluded takes the whole message m, which answers a Prelude. It returns what the client gets for it.
func preluded(b *Backend, m []byte, seen *Seen) (out []byte, err error) {
	s, body := &b.prelude, m[wire.HeaderSize:]
	switch m[0] {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgDataRow:
	case wire.MsgNoticeResponse:
		return nil, b.notice(body)
	case wire.MsgParameterStatus:
		b.parameterStatus(body, new(Seen))
	case wire.MsgCommandComplete, wire.MsgCloseComplete:
		if s.owed--; s.owed == 0 {
			b.Settings, b.Foreign = s.settings, b.Foreign&^s.removes
		}
	case wire.MsgErrorResponse:
		s.owed, s.muted = 0, false
		if f, _ := wire.ErrorFields(body); string(f.Severity) != pgerr.SeverityError {
			return m, b.errorResponse(body, seen)
		}
		b.Statements.Skipped()
		b.Soiled, seen.Skipped = true, true
	default:
		return nil, errDesync
	}
	return nil, nil
}

// unreported returns what the client gets of a chunk while reports are muted. It may change p.
func unreported(b *Backend, p []byte, seen *Seen) []byte {
	s, out := &b.prelude, p[:0]
	seen.Params = false
	for len(p) > 0 && s.muted {
		if s.scanner.AtBoundary() {
			s.hidden, s.muted = p[0] == wire.MsgParameterStatus, p[0] != wire.MsgReadyForQuery
		}
		if !s.muted && b.Diverted && !b.Detour.Sets {
			s.told.Reports = s.told.Reports.As(b.Reports, ReadOnly) // see conceals
		}
		if !s.muted && s.told != b.Told {
			seen.Params = true
			return slices.Concat(out, b.deps.Names.Tell(s.told, b.Told), p)
		}
		_, n, err := s.scanner.Next(p)
		if err != nil {
			break // scan has read it before and would have failed
		}
		if !s.hidden {
			out = keep(out, p[:n])
		}
		p = p[n:]
	}
	seen.Boundary = seen.Boundary || s.hidden
	return keep(out, p)
}

// keep appends p to out, of which it is a later part. What stays where it is is not written to.
func keep(out, p []byte) []byte {
	if len(p) > 0 && &out[:len(out)+1][len(out)] == &p[0] {
		return out[:len(out)+len(p)]
	}
	return append(out, p...)
}

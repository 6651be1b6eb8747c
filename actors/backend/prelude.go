package backend

import (
	"slices"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Prelude is a transaction of Fencepost's own that gives a connection a client's settings. It travels in front of the client's
// request, in the same write, and so costs no round trip. It has no Sync, so a server that fails it skips the request too. It has
// committed before the request begins (docs/dev/decisions/0040-preludes.md). A Prelude is immutable.
type Prelude struct {
	messages   []byte
	statements int
	// settings are the connection's after the prelude, and removes is the residue that is gone by then.
	settings state.Settings
	removes  Residue
}

// NewPrelude makes a prelude of statements that lead to the given settings and remove some residue.
func NewPrelude(statements []string, settings state.Settings, removes Residue) *Prelude {
	// The last client's defaults still hold, and under SERIALIZABLE, READ ONLY, DEFERRABLE a SELECT waits for other transactions.
	statements = slices.Concat([]string{"BEGIN ISOLATION LEVEL READ COMMITTED"}, statements, []string{"COMMIT"})
	p := &Prelude{statements: len(statements), settings: settings, removes: removes}
	for _, sql := range statements {
		p.messages = slices.Concat(p.messages, encode(&pgproto3.Parse{Query: sql}), encode(&pgproto3.Bind{}), encode(&pgproto3.Execute{}))
	}
	return p
}

// Bytes is the memory that the prelude's messages take.
func (p *Prelude) Bytes() int { return cap(p.messages) }

// MaxPreceded bounds a request that travels after a Prelude.
const MaxPreceded = 32 << 10

// runningPrelude is a Prelude from Precede until the server has answered the request after it.
type runningPrelude struct {
	Prelude
	// begin is the client's deferred BEGIN, if that travels between the prelude and the request.
	begin Begin
	// request is a copy of the client's request, in case the server skips it.
	request []byte
	out     []byte // memory for the write

	isUnsent bool
	// answersOwed counts the command tags and CloseCompletes that the server still owes for the prelude and the BEGIN.
	answersOwed int
	// answersWithheld is set if answers came with the server's last word, and were never counted.
	answersWithheld bool

	// A server reports parameters just before ReadyForQuery, whoever has changed them, and only if they differ from its last report.
	// So while mutesReports is set no report passes. The client is then told what differs from clientKnows.
	mutesReports bool
	clientKnows  Told
	scanner      wire.Scanner
	inReport     bool // the scanner is inside a report
}

// Precede has p sent in front of the next Write, which must be all of the request or its beginning. The server must have answered
// everything. Nothing more may be written while the backend is InPrelude. clientKnows are the parameters as the client has heard them.
func (b *Backend) Precede(p *Prelude, request []byte, clientKnows Told) {
	b.prelude = runningPrelude{
		Prelude:     *p,
		request:     append(b.prelude.request[:0], request...),
		out:         b.prelude.out,
		isUnsent:    true,
		clientKnows: clientKnows,
	}
}

// HasPrelude reports whether Precede was called and the server has not yet answered the request that was given to it.
func (b *Backend) HasPrelude() bool { return b.prelude.isUnsent || b.prelude.mutesReports }

// InPrelude reports whether the prelude was sent and the server may still fail it.
func (b *Backend) InPrelude() bool { return b.prelude.answersOwed > 0 }

// PrecededRequest is the request that was last given to Precede.
func (b *Backend) PrecededRequest() []byte { return b.prelude.request }

// ResidueForRequest is the ForeignResidue that the client's next message will find, after a prelude that is on its way.
func (b *Backend) ResidueForRequest() Residue {
	if b.HasPrelude() {
		return b.foreignResidue &^ b.prelude.removes
	}
	return b.foreignResidue
}

// putInFrontOf returns the prelude's messages followed by p, and counts them as sent.
func (r *runningPrelude) putInFrontOf(p []byte) []byte {
	begin := begins[r.begin]
	r.isUnsent = false
	r.answersOwed = r.statements + begin.answers
	r.mutesReports = true
	r.out = append(r.out[:0], r.messages...)
	r.out = append(r.out, begin.messages...)
	r.out = append(r.out, p...)
	return r.out
}

// abandon is for a holder that leaves. The answers that the server still owes are counted on.
func (r *runningPrelude) abandon() {
	r.isUnsent = false
	r.mutesReports = false
}

// preludeAnswer takes a message that answers the prelude, and returns what the client gets for it.
func (b *Backend) preludeAnswer(m wire.Message, seen *Seen) (forClient []byte, err error) {
	prelude := &b.prelude
	switch m.Type {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgDataRow:
	case wire.MsgNoticeResponse:
		return nil, b.notice(m.Body)
	case wire.MsgParameterStatus:
		b.parameterStatus(m.Body, new(Seen))
	case wire.MsgCommandComplete, wire.MsgCloseComplete:
		prelude.answersOwed--
		if prelude.answersOwed == 0 {
			b.NoteSettings(prelude.settings, prelude.removes)
		}
	case wire.MsgErrorResponse:
		prelude.answersOwed = 0
		prelude.mutesReports = false
		if fields, _ := wire.ErrorFields(m.Body); string(fields.Severity) != pgerr.SeverityError {
			return m.Whole, b.errorResponse(m.Body, seen)
		}
		b.skipExchange()
		b.statements.Skipped()
		b.needsReset = true
		seen.Skipped = true
	default:
		return nil, errDesync
	}
	return nil, nil
}

// withoutReports returns what the client gets of a chunk while reports are muted. It may overwrite p.
func (b *Backend) withoutReports(p []byte, seen *Seen) []byte {
	prelude := &b.prelude
	out := p[:0]
	seen.ParamsChanged = false
	for len(p) > 0 {
		if prelude.scanner.AtBoundary() {
			if p[0] == wire.MsgReadyForQuery {
				return b.endMutedReports(out, p, seen)
			}
			prelude.inReport = p[0] == wire.MsgParameterStatus
		}
		_, n, err := prelude.scanner.Next(p)
		if err != nil {
			break // scan has read it before and would have failed
		}
		if !prelude.inReport {
			out = appendInPlace(out, p[:n])
		}
		p = p[n:]
	}
	seen.Boundary = seen.Boundary || prelude.inReport // the client has got nothing of an incomplete report
	return appendInPlace(out, p)
}

// endMutedReports puts the reports that the client needs between out and the ReadyForQuery that rest begins with.
func (b *Backend) endMutedReports(out, rest []byte, seen *Seen) []byte {
	b.prelude.mutesReports = false
	known := b.prelude.clientKnows
	if b.hidesReadOnly() {
		known.Reports = known.Reports.As(b.told.Reports, ReadOnly)
	}
	if known == b.told {
		return appendInPlace(out, rest)
	}
	seen.ParamsChanged = true
	return slices.Concat(out, b.deps.Names.Tell(known, b.told), rest)
}

// appendInPlace appends p to out, where both are parts of one buffer and p is the later one. It copies nothing if they are neighbours.
func appendInPlace(out, p []byte) []byte {
	if len(p) > 0 && &out[:len(out)+1][len(out)] == &p[0] {
		return out[:len(out)+len(p)]
	}
	return append(out, p...)
}

package replay

import (
	"time"

	"fencepost/internal/wire"
)

// Policy is the failover_* settings of one client.
type Policy struct {
	Enabled      bool
	Sessions     bool // the state of sessions in session mode is followed
	Transactions bool // blocks of proved reads are repeated
	MaxReconnect time.Duration
	MaxBytes     int      // of a Journal
	Functions    []string // schema.name of functions that the operator declares free of effects
}

// Journal is what a client has sent to a server connection since the server was last at rest, in the client's own words. Each
// connection has one and uses its memory again for every request.
type Journal struct {
	// Open: the holder keeps this journal, and the backend withholds the server's last word from it.
	Open bool
	// Forwarded: a byte of the present answer has left for the client.
	Forwarded bool
	// Changed: answered requests of this transaction may have changed the session.
	Changed bool
	// Reported is set when the server has reported a new value of a parameter in this transaction. Either a statement has set
	// the value, which a rollback would undo, or the server has reloaded its configuration.
	Reported bool
	// Cancelled: the client or query_timeout asked to cancel the present request.
	Cancelled bool
	// Garbled: the connection ended by a protocol violation or a panic, so its accounts are unreliable.
	Garbled bool
	// Guarded: the open READ ONLY block is ours, so 25006 says nothing about the server's role.
	Guarded bool
	// Least is how many bytes of a request are kept whatever the Policy says.
	Least int

	sent    []byte
	from    int // where the present request begins in sent
	limit   int
	kept    bool   // sent[from:] is all of it
	history bool   // sent[:from] is all of the block before it
	answers digest // of the block, while history
}

// Reset forgets the last holder.
func (j *Journal) Reset() { *j = Journal{sent: j.sent[:0], answers: j.answers} }

// Begin starts a request to a server at rest. changed: earlier requests may have changed the session.
func (j *Journal) Begin(p *Policy, inBlock, changed bool) {
	j.Forwarded, j.Cancelled, j.kept, j.limit = false, false, true, max(p.MaxBytes, j.Least)
	j.Changed = changed || inBlock && j.Changed
	j.Reported = inBlock && j.Reported
	if !inBlock {
		j.history = p.Transactions
		if j.history {
			j.answers.reset()
		}
	}
	if !inBlock || !j.history {
		j.sent = j.sent[:0]
	}
	j.from = len(j.sent)
}

// Begun starts a block whose BEGIN was answered without a server.
func (j *Journal) Begun(p *Policy) {
	j.Begin(p, false, false)
	if j.history {
		j.Sent(beginRequest)
		j.Answered(beginAnswer)
	}
}

var (
	beginRequest = wire.AppendQuery(nil, "BEGIN")
	beginAnswer  = wire.AppendReadyForQuery(wire.AppendCommandComplete(nil, "BEGIN"), wire.TxOpen)
)

// Sent adds bytes of the client. At the limit the history goes first, then the request.
func (j *Journal) Sent(p []byte) {
	if len(j.sent)+len(p) > j.limit {
		j.DropHistory()
		j.kept = j.kept && len(j.sent)+len(p) <= j.limit
	}
	if j.kept {
		j.sent = append(j.sent, p...)
	}
}

// Answered notes bytes that go to the client.
func (j *Journal) Answered(p []byte) {
	j.Forwarded = j.Forwarded || len(p) > 0
	if j.history {
		j.answers.add(p)
	}
}

// DropHistory keeps the present block from being repeated.
func (j *Journal) DropHistory() {
	if j.from > 0 {
		j.sent = j.sent[:copy(j.sent, j.sent[j.from:])]
	}
	j.from, j.history = 0, false
}

// Request is the present request, valid until the next change; kept is false if it was too long.
func (j *Journal) Request() (sent []byte, kept bool) { return j.sent[j.from:], j.kept }

// Digest sums up the results of the block so far; nil without a history.
func (j *Journal) Digest() []byte {
	if !j.history {
		return nil
	}
	return j.answers.sum()
}

package replay

import (
	"crypto/sha256"
	"hash"

	"fencepost/internal/conversation"
)

// resultDigest is a hash of the results that a server has sent in one transaction.
//
// It leaves out ParameterStatus, NoticeResponse and NotificationResponse. A server may send those at any time, for reasons that have
// nothing to do with the statement, such as a reload of its configuration (PostgreSQL's manual, "Asynchronous Operations" in the
// chapter on the protocol). A transaction that is repeated on the same data would not get them again.
type resultDigest struct{ hash hash.Hash }

// reset begins a new digest. It allocates only the first time.
func (d *resultDigest) reset() {
	if d.hash == nil {
		d.hash = sha256.New()
	}
	d.hash.Reset()
}

func (d *resultDigest) add(answers conversation.Answers) {
	for i := range answers {
		if !conversation.IsAsynchronous(answers[i].Type) {
			d.hash.Write(answers[i].Bytes)
		}
	}
}

func (d *resultDigest) sum() []byte { return d.hash.Sum(nil) }

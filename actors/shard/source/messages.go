package source

import (
	"strings"

	"fencepost/actors/shard/election"
)

// Messages to the shard's actor. Source is the source's URL.
type (
	// Named is an answer of the manager, new or repeated. The actor of a source sends it, or the webhook. Reply, if not nil, has room
	// for the receipt; there is none if the shard's actor fails.
	Named struct {
		Source  string
		Notice  election.Notice
		Members []Member // none: the manager lists none, and the last ones stay
		Reply   chan<- Receipt

		NeverPromoted []string // as in Answer
		Advice        string
	}
	// Silent says that an attempt to hear the manager has failed. Nothing answers.
	Silent struct{ Source, Why string }
)

// Member is a server that the manager lists.
type Member struct {
	election.Server
	NoReads string // the mark that keeps reads from it; "": none
}

// Receipt answers Named when the view that follows from it is published.
type Receipt struct {
	Rejected       string // why the notice was dropped; "": it was recorded
	State, Ignored string // as in election.SourceRow
	Open           int    // connections that a deposed primary still has
	// Keeping is the write of the webhook's notice to its file; nil: there is none.
	Keeping *Keeping
}

// Refusal says why the notice is not followed; "" if it is.
func (r Receipt) Refusal() string {
	if r.Rejected != "" || r.State == "followed" {
		return r.Rejected
	}
	return strings.TrimSuffix(r.State+": "+r.Ignored, ": ")
}

// Keeping is a write to a file.
type Keeping struct {
	Done chan struct{} // closed at its end
	Err  error         // to be read after that
}

// IgnoreDeadLetterLogging keeps what arrives while the shard ends out of the log.
func (*Named) IgnoreDeadLetterLogging() {}

// IgnoreDeadLetterLogging keeps what arrives while the shard ends out of the log.
func (*Silent) IgnoreDeadLetterLogging() {}

package evidence

import (
	"fmt"
	"time"

	"fencepost/internal/role"
)

// Notice is what a member's source has said of a host.
type Notice struct {
	Deposed    bool   // it is the primary no more; false: it is the new one
	Generation uint64 // the source's own
}

// String is a value of the column kind in SHOW EVIDENCE, which scripts may match.
func (n Notice) String() string {
	if n.Deposed {
		return fmt.Sprintf("deposed in generation %d", n.Generation)
	}
	return fmt.Sprintf("named in generation %d", n.Generation)
}

// inPlainWords completes the sentence "a cluster manager reports the host".
func (n Notice) inPlainWords() string {
	if n.Deposed {
		return fmt.Sprintf("as no longer the primary, in generation %d", n.Generation)
	}
	return fmt.Sprintf("as the primary, in generation %d", n.Generation)
}

// NewNoticed makes a Record of a notice; false if it cannot be told to others.
func NewNoticed(shard Shard, observer Boot, seq uint64, h role.Host, n Notice, at time.Time) (Record, bool) {
	host, ok := Address(h)
	r, sound := made(Record{Key: Key{Noticed, shard, host, observer}, Seq: seq, At: at, Notice: n})
	return r, ok && sound
}

// fades reports whether records of the kind end at Limits.MaxAge.
func (k Kind) fades() bool { return k == Observed || k == Noticed }

// noticeAge is how long another member's notice is news.
const noticeAge = 5 * time.Second

// peerNoticed turns another member's notice into doubt and a probe. This member cannot check that source, so it does no more.
func (j *Judge) peerNoticed(e PeerObserved, h *host) {
	r := e.Record
	if j.now.Sub(r.At) > noticeAge || r.Notice.Deposed != (r.Host == j.elected) {
		return
	}
	why := fmt.Sprintf("a cluster manager of member %s reports %s %s", e.Member, h.name, r.Notice.inPlainWords())
	j.probe(h, why)
	if sitting := j.find(j.elected); sitting != nil {
		j.doubt(sitting, why)
	}
}

package cluster

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster/evidence"
)

// Records carry ages, so those that have lain in a socket during a standstill look new. A claim from before a FORGET would then raise the
// floor of the whole fleet again. Claims therefore wait until the backlog is read, and their generations decide.

const (
	// standstillGap is the time without a tick that shows a standstill. Ticks come every second.
	standstillGap = 3 * time.Second
	// backlogReadTime is shorter than the time for which a shard elects nobody after a standstill.
	backlogReadTime = 500 * time.Millisecond
)

// backlog holds the claims that have arrived since a standstill.
type backlog struct {
	readAt time.Time // zero unless a backlog is being read
	claims []evidence.Record
}

// noticeStandstill is called before each message, because any of them may be the first after a standstill.
func (f *fleet) noticeStandstill(now time.Time) {
	if !f.ticked.IsZero() && now.Sub(f.ticked) > standstillGap {
		f.backlog.readAt = now.Add(backlogReadTime)
	}
}

// releaseBacklog takes in the waiting claims when their time has come. It drops those of an earlier generation. If one of them is valid,
// because its member has missed the FORGET, the next exchange of states brings it again with its true age.
func (f *fleet) releaseBacklog(ctx actor.Context, now time.Time) {
	if now.Before(f.backlog.readAt) {
		return
	}
	claims := f.backlog.claims
	f.backlog = backlog{}
	for _, r := range claims {
		var generation uint64
		f.store.locked(func(t *evidence.Table) { generation = t.GenerationOf(r.Shard) })
		if r.Floor.Generation >= generation {
			f.heardRecord(ctx, now, r)
		}
	}
}

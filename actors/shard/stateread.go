package shard

import (
	"time"

	"fencepost/actors/shard/election"
	"fencepost/actors/strategy"
	"fencepost/cluster/evidence"
	"fencepost/internal/guard"
)

// statePatience is how long a new shard waits for its state file. Clients wait too, so a disk that hangs must not hold it for ever.
const statePatience = 10 * time.Second

// readStateFiles sends the actor what the state file and its companions hold, and stateOverdue first if that takes too long.
func (a *decider) readStateFiles(path string) {
	root, self := a.ctx.ActorSystem().Root, a.ctx.Self()
	overdue := strategy.SendAfter(a.ctx, statePatience, stateOverdue{path})
	guard.Go(strategy.Owner(a.ctx), func() { // ends with the read
		defer overdue.Stop()
		root.Send(self, recallNotice(path, a.log)) // first, so that it is among the early messages
		root.Send(self, recallLost(path, a.log))
		s, err := readState(path, a.cfg.Shard.Name)
		root.Send(self, stateRead{path, s, err})
	})
}

// beginWithoutState treats a state file that does not answer like one that cannot be read, until the answer comes.
func (a *decider) beginWithoutState(m stateOverdue) {
	a.log.Error().Str("state_file", m.path).
		Msg("shard: the state file does not answer, so clients are served without it: until it does, a primary on an older timeline than the last one would not be noticed")
	a.mem.file.known = true
	a.mem.file.unread = true
	a.begin()
}

// recallLate applies the floor and the claims of a state file that was read after the shard had begun. The rest of the file, such as
// the last primary, would overwrite what has been seen since. A FORGET that was obeyed meanwhile voids all of it.
func (a *decider) recallLate(now time.Time, m stateRead) {
	file := &a.mem.file
	if !file.unread {
		return // an earlier incarnation of the actor has read it too
	}
	file.unread = false
	file.read(a.log, m)
	if m.err != nil || a.mem.history.counts.Forgets > 0 {
		return
	}
	a.elect(now, now, election.FloorRead{Floor: m.state.floor, Seen: m.state.seen})
	p := &a.mem.peers
	p.judges = p.judges || len(m.state.claims) > 0
	p.ordered = m.state.ordered
	a.judge(now, evidence.OrderKept{At: m.state.ordered})
	a.feedJudge(now)
	for _, c := range m.state.claims {
		a.judge(now, c)
	}
}

package lane

import (
	"slices"

	"fencepost/actors/lane/pool"
)

// lendIdleBackend lends an idle backend for one short query of Fencepost's own. It answers m with Granted, or with NoneIdle if none can be
// lent.
func (l *Lane) lendIdleBackend(m *Borrow) {
	e := l.takeIdleForLoan(m.Host)
	if e == nil {
		l.root.Send(m.From, &NoneIdle{})
		return
	}
	e.lease.to = m.From
	e.lease.kind = reading
	e.lease.standby = false
	e.lease.waited = 0
	e.lease.isOptional = true
	if e.hp == l.write {
		e.lease.kind = writes
	}
	e.b.AllowWrites(e.lease.kind == writes)
	l.root.Send(m.From, &e.lease.msg)
}

func (l *Lane) takeBackLent(m *Return) {
	if e := l.entryOf(m.Backend); e != nil {
		e.endLoan(m.Condition)
	}
}

func (e *entry) endLoan(c pool.Condition) {
	e.lease.to = nil
	if c == pool.Clean {
		e.rests()
	}
	e.hp.step(pool.Return{Slot: e.slot, Condition: c})
}

// takeIdleForLoan has the pool machine lend an idle backend of host. It returns nil if there is none, if one is lent already, if the shard
// is resting, or if the backend is no longer usable.
func (l *Lane) takeIdleForLoan(host string) *entry {
	i := slices.IndexFunc(l.hostPools, func(hp *hostPool) bool { return hp.host == host })
	if i < 0 || l.view.Resting { // A query would wake the shard.
		return nil
	}
	slot := l.hostPools[i].machine.LendForInternalQuery(l.now())
	if slot == nil {
		return nil
	}
	e := slot.Owner.(*entry)
	if _, isUsable := e.b.Usable(); !isUsable {
		e.endLoan(pool.Broken)
		return nil
	}
	return e
}

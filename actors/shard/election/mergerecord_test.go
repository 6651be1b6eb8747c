package election

import (
	"testing"
	"time"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// upgrade is two processes with one clock. Both have seen b promoted beside the primary a, and hold the writes.
type upgrade struct {
	*testing.T
	now       time.Time
	old, next *Machine
}

func newUpgrade(t *testing.T) *upgrade {
	u := &upgrade{T: t, now: start}
	u.old = u.start(shardstate.Record{})
	u.see(u.old, "a", 7, 1)
	u.next = u.start(u.old.Record())
	for _, m := range []*Machine{u.old, u.next} {
		u.seeBoth(m)
		u.want(m, "", 2)
	}
	return u
}

func (u *upgrade) start(r shardstate.Record) *Machine {
	cfg := Defaults()
	cfg.OnPromotion, cfg.FirstWait = HoldOnPromotion, 0
	m := New(u.now, cfg, []HostConfig{{Host: "a"}, {Host: "b"}}, r, Last{})
	m.first = firstElection{} // These tests need processes that elect the only server which they can reach.
	return m
}

func (u *upgrade) step(m *Machine, e Event) {
	u.now = u.now.Add(10 * time.Millisecond)
	m.Step(u.now, e)
}

func (u *upgrade) see(m *Machine, host role.Host, cluster uint64, timeline uint32) {
	u.now = u.now.Add(time.Millisecond)
	u.step(m, Observed{Observation: role.Observation{Host: host, Verdict: role.Writable, SystemID: cluster, Timeline: timeline, Source: role.Probe,
		Asked: u.now, Answered: u.now, Started: time.Unix(int64(host[0]), 0)}})
}

func (u *upgrade) seeBoth(m *Machine) {
	u.see(m, "a", 7, 1)
	u.see(m, "b", 7, 2)
	u.see(m, "a", 7, 1)
}

func (u *upgrade) tell(from, to *Machine) { u.step(to, Learnt{Record: from.Record()}) }

func (u *upgrade) want(m *Machine, elected role.Host, floor uint32) {
	u.Helper()
	if v := m.View(); v.Elected != elected || v.Floor.Timeline != floor {
		u.Fatalf("%v; want %q on timeline %d", v, elected, floor)
	}
}

func TestForgetReachesAnotherProcess(t *testing.T) {
	u := newUpgrade(t)
	u.step(u.next, Forget{Generation: 1, At: u.now})
	u.seeBoth(u.next)
	u.seeBoth(u.old) // It sees the rejected server after the order.
	u.tell(u.old, u.next)
	u.want(u.next, "a", 1)
	u.tell(u.next, u.old)
	u.see(u.old, "b", 7, 2)
	u.want(u.old, "", 1)
	u.seeBoth(u.old)
	u.want(u.old, "a", 1)
}

func TestAcceptReachesAnotherProcess(t *testing.T) {
	u := newUpgrade(t)
	u.step(u.next, Accept{Host: "b"})
	u.tell(u.old, u.next)
	u.tell(u.next, u.old)
	u.want(u.next, "b", 2)
	u.want(u.old, "b", 2)
}

func TestLateRecordUnseatsARejectedServer(t *testing.T) {
	u := newUpgrade(t)
	u.step(u.old, Forget{Generation: 1, At: u.now})
	u.seeBoth(u.old)
	m := u.start(shardstate.Record{})
	u.see(m, "b", 7, 2)
	u.want(m, "b", 2)
	u.step(m, Learnt{Record: u.old.Record(), IsEarlier: true})
	u.see(m, "b", 7, 2)
	u.want(m, "", 1)
}

func TestLateRecordUnseatsABarredCopy(t *testing.T) {
	u := &upgrade{T: t, now: start}
	earlier := u.start(shardstate.Record{})
	for range 2 {
		u.see(earlier, "a", 7, 1)
		u.see(earlier, "b", 7, 1)
	}
	m := u.start(shardstate.Record{})
	u.see(m, "b", 7, 1)
	u.want(m, "b", 1)
	u.step(m, Learnt{Record: earlier.Record(), IsEarlier: true})
	u.see(m, "b", 7, 1)
	u.want(m, "", 1)
	u.see(m, "a", 7, 1)
	u.want(m, "a", 1)
}

func TestProcessesThatBarEachOthersPrimaryAgree(t *testing.T) {
	u := &upgrade{T: t, now: start}
	first, second := u.start(shardstate.Record{}), u.start(shardstate.Record{})
	for range 2 {
		u.see(first, "b", 7, 1)
		u.see(first, "a", 7, 1)
		u.see(second, "a", 7, 1)
		u.see(second, "b", 7, 1)
	}
	u.want(second, "a", 1)
	for range 3 {
		crossing := second.Record()
		u.tell(first, second)
		u.step(first, Learnt{Record: crossing})
		u.want(first, "b", 1)
		u.want(second, "b", 1)
	}
}

func TestOldForgetUndoesNoFailover(t *testing.T) {
	u := newUpgrade(t)
	earlier := recordOf(role.Floor{SystemID: 7, Generation: 1, Timeline: 1})
	earlier.ForgetAt = start.Add(-time.Hour)
	u.step(u.next, Learnt{Record: earlier, IsEarlier: true})
	u.want(u.next, "", 2)
}

func TestLingeringProcessUndoesNoCutover(t *testing.T) {
	u := newUpgrade(t)
	u.step(u.next, Forget{Generation: 1, At: u.now})
	u.step(u.old, Forget{Generation: 1, At: u.now, Relayed: true})
	u.seeBoth(u.old)
	for range 2 {
		u.tell(u.old, u.next)
		u.see(u.next, "a", 5, 1)
		u.want(u.next, "a", 1)
	}
}

func TestSettingsNameTheCluster(t *testing.T) {
	cfg := Defaults()
	cfg.SystemID = 5
	other := recordOf(role.Floor{SystemID: 7, Generation: 2, Timeline: 4})
	m := New(start, cfg, nil, other, Last{})
	m.Step(start, Learnt{Record: other, IsEarlier: true})
	if got := m.View().Floor; got != (role.Floor{SystemID: 5, Generation: 2}) {
		t.Error(got)
	}
}

// The file is from an hour that has not come yet. Its floor counts, and FORGET clears it for good.
func TestForgetAfterTheClockWasSetBack(t *testing.T) {
	u := &upgrade{T: t, now: start}
	file := recordOf(role.Floor{SystemID: 7, Generation: 1, Timeline: 3})
	file.ForgetAt, file.Floor.Seen = start.Add(time.Minute), start.Add(time.Hour)
	m := u.start(file)
	u.see(m, "a", 7, 1)
	u.want(m, "", 3)
	u.step(m, Forget{Generation: 2, At: u.now})
	u.see(m, "a", 7, 1)
	u.step(m, Learnt{Record: file})
	u.want(m, "a", 1)
}

package hasim

import (
	"flag"
	"slices"
	"testing"
	"time"

	"fencepost/actors/frontend/shared"
	"fencepost/actors/shard/shardstate"
)

// The scenarios in which a shard's record changes hands: by a reload, between the processes of an upgrade, or through a slow disk.

var noHandoversFlag = flag.Bool("no-handovers", false, "as in the tests of past histories: no renamed shards, upgrades or slow disks")

var handoverScenarios = []scenario{
	{"renamed shard", (*process).renameDuringFault},
	{"upgrade", (*process).upgradeDuringFault},
	{"slow disk", (*process).slowDiskDuringFault},
	{"late state file", (*process).startWithLateFile},
}

// reloadOnWaking is a rare case of "renamed shard".
var reloadOnWaking = scenario{"reload on waking", func(w *process) {
	w.oversleep()
	w.renameShard()
	w.last(6 * time.Second)
}}

// memorableFault begins a fault after which the servers alone cannot tell who must get the writes.
func (w *process) memorableFault() {
	faults := []func(){w.loseSuccessor, w.loseSuccessor, w.rejectRunningCopy, w.rejectRunningCopy, w.crashFailover, w.standStill,
		w.promoteByMistake, w.startClone, w.bootWithdrawnCopy, w.acceptPromoted, w.promoteTwins, w.oversleep}
	if len(w.members) > 1 {
		faults = append(faults, w.promoteUnseen)
	}
	if w.withHolds {
		faults = append(faults, w.promoteBehind, w.promoteBehind)
	}
	pick(w.rand, faults...)()
}

// loseSuccessor is a failover after which the new primary dies, and the old one boots as it was.
func (w *process) loseSuccessor() {
	old, list := w.primary(), w.standbys()
	if old == nil || len(list) == 0 {
		return
	}
	old.crash(false)
	list[0].promote(false)
	w.in(2*time.Second, func() {
		list[0].crash(false)
		old.start(w.upTo(time.Second), false, 0)
	})
	w.last(6 * time.Second)
}

// rejectRunningCopy promotes a standby by mistake and runs FORGET while it is up. Later the primary restarts.
func (w *process) rejectRunningCopy() {
	primary, list := w.primary(), w.standbys()
	if primary == nil || len(list) == 0 {
		return
	}
	list[0].promote(false)
	w.in(2*time.Second, func() { w.members[w.place].forget() })
	w.restartBesideCopy(primary, list[0], 2*time.Second+w.upTo(3*time.Second))
}

// promoteTwins promotes two standbys at once. Each answers some processes a moment later than the others.
func (w *process) promoteTwins() {
	old, list := w.primary(), w.standbys()
	if old == nil || len(list) < 2 {
		return
	}
	old.crash(false)
	list[0].promote(false)
	list[1].promote(false)
	for i, p := range w.members {
		late := []*server{list[i%2]}
		p.blind(late, true)
		w.in(300*time.Millisecond, func() { p.blind(late, p.frozen.Load()) })
	}
	w.last(6 * time.Second)
}

// oversleep freezes this process for long, and promotes a standby beside the primary meanwhile.
func (w *process) oversleep() {
	if !w.dead.Load() && !w.frozen.Load() {
		w.freeze(longest + time.Second)
		w.promoteBeside(time.Second)
	}
}

// Histories with handovers that once showed a fault.
func TestPastHistoriesWithHandovers(t *testing.T) {
	for _, past := range []setup{
		{seed: 81000014},                        // a pool was full over a reload, and its clients were told of a late election
		{seed: 83000066, only: "renamed shard"}, // with failover_policy = refuse, a reload failed the writes that were waiting
		{seed: 106004322},                       // the same while the primary refused new connections for a moment
		{seed: 110001068},                       // a repeated write left its first ID to another client, and a twin that had the first run was elected
		{seed: 111002601},                       // a member learnt of a new generation without its FORGET, and its claim from before that stayed void
		{seed: 112000975},                       // FORGET made a promoted server that hung neither a rival nor a silent standby, so a read went on waiting
		{seed: 113004685},                       // a primary was rebuilt without its commits, and got its timeline again
		{seed: 91001598},                        // FORGET put the last primary on hold, and a session went on writing to it
		{seed: 92000192},                        // the last primary became a standby of its own history, which ended a bar
		{seed: 91001006},                        // a late state file bars the elected copy
		{seed: 93000709},                        // the primary's address moved to a twin, and both took writes through it
		{seed: 93003161},                        // the same address led to two twins in turn, in a fleet
		{seed: 93004272},                        // a frozen member rejected a promotion that a cut-off one followed
		{seed: 93002294},                        // a late state file names the cluster that the fleet chose
		{seed: 94000062},                        // FORGET waited for the state file, and rejected the promotion in it
		{seed: 95000078},                        // a reload elected the primary's other address, which ended open transactions
		{seed: 96002525},                        // a late state file takes the writes from a stranger
		{seed: 96003684},                        // a reload replaced a shard whose state file had not answered yet
		{seed: 96003823},                        // the source names the primary by its new address
		{seed: 96004619},                        // a grant crosses a reload
		{seed: 97000015},                        // a standby of an unlisted clone was promoted, and the clone's commit passed for the client's
		{seed: 97003451},                        // standbys that were left behind went on to a later timeline, and nobody dialled the primary's address
		{seed: 98001740},                        // the standbys' connections hang right after they have gone over
		{seed: 98002555},                        // a forked standby without a WAL receiver has the primary's position
		{seed: 99001518},                        // a twin took the primary's address, and passed for that server after a restart
		{seed: 100001938},                       // a reload replaces the shard while a read waits for a standby that hangs
		{seed: 101000409},                       // a slow standby has the positions of a promoted server that has no WAL sender
		{seed: 102000384},                       // a write that runs again gets the same transaction ID
		{seed: 102001517},                       // the old process lifts a bar, because its last primary follows the copy
		{seed: 102001534},                       // FORGET reaches a member that has seen a promotion and waits for its fleet
		{seed: 102001717},                       // the primary's address comes back from a copy, and the primary dies before the next routine probe
		{seed: 102002664},                       // the two processes of an upgrade elect different servers, and one of those hangs
		{seed: 102002737},                       // a reload replaces the shard right after a standstill
		{seed: 104002091},                       // an answer from before FORGET reaches the shard that a reload has made since
		{seed: 105000101},                       // a twin takes the primary's address for good
		{seed: 105000413},                       // the primary restarts at a new address, right after a member was killed
		{seed: 106001558},                       // ACCEPT is for a server that has died, while another is on hold
		{seed: 108000508},                       // at a start, two promoted servers reject the monitor and admit a pool
		{seed: 6292, withFullDisks: true},       // The simulated fleet filed a renamed shard's floor under the old name.
		// A standby's answer from before its promotion passed for that of the rebuilt server.
		{seed: 8645, fresh: true, withForks: true, withFullDisks: true},
	} {
		past.resolves = resolvesByDefault(past.seed)
		past.withHolds = past.resolves
		past.withQuorum = true
		past.withHandovers = true
		r := play(t, past, false)
		r.report(t)
	}
}

// Sessions have sent writes to a frozen process, which reloads as soon as it wakes.
func TestReloadAfterStandstill(t *testing.T) {
	sessions := &rule{plan: func(p *plan) {
		p.scenarios = 1
		p.mode = shared.SessionMode
		p.size = p.clients
	}}
	for seed := uint64(7); seed < 11; seed++ {
		r := play(t, setup{seed: seed, only: reloadOnWaking.name, withHandovers: true, without: sessions}, false)
		r.report(t)
	}
}

// offered notes the timelines that a record may bring to the shard: those that were seen since the last FORGET. With oracle.mu held.
func (o *oracle) offered(r shardstate.Record) {
	if !r.Floor.Seen.Before(o.forgetAt) {
		o.heard[r.SystemID] = max(o.heard[r.SystemID], r.Floor.Timeline)
	}
	for _, c := range r.Claims {
		o.heard[c.SystemID] = max(o.heard[c.SystemID], c.Timeline)
	}
}

// noteForgetElsewhere notes that a record has brought the FORGET of another process. With oracle.mu held.
func (o *oracle) noteForgetElsewhere(isOwnOrder bool) {
	r := o.w.shard.SharedRecord().Record
	isNews := r.ForgetAt.After(o.forgetAt) && o.last.Epoch > 0
	if o.forgets && r.ForgetAt.After(o.forgetAt) { // A shard that waits for its state file runs the command later.
		o.w.noteForgetRun()
		if o.last.Epoch == 0 { // No view has shown the file's floor.
			o.forgetting(o.heard[ourCluster])
		}
	}
	o.forgetAt = r.ForgetAt
	if isNews && !isOwnOrder && time.Since(r.ForgetAt) < time.Millisecond && o.isPromotionUndone() {
		o.w.noteForgetGiven()
		o.w.noteForgetRun()
	}
	if isNews && !isOwnOrder && o.w.wasForgetRunAt(r.ForgetAt) {
		o.obeys()
		o.offered(r)
	}
}

// isPromotionUndone reports whether the shard may run FORGET by itself. It has no primary, and a server that was promoted to its floor has
// since come up as a standby of an earlier timeline. With oracle.mu held.
func (o *oracle) isPromotionUndone() bool {
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	floor := o.last.Floor
	wasPromoted := func(t truth) bool { return !t.id.InRecovery && t.id.Timeline == floor }
	wasRebuilt := func(t truth) bool { return t.up && t.id.InRecovery && t.id.Timeline < floor }
	return o.last.Elected == "" && slices.ContainsFunc(o.w.servers, func(s *server) bool {
		promotion := slices.IndexFunc(s.truth, wasPromoted)
		return promotion >= 0 && slices.ContainsFunc(s.truth[promotion:], wasRebuilt)
	})
}

// noteForgetRun notes that a shard takes in a FORGET that was given at its own process.
func (w *world) noteForgetRun() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetsRun = append(w.forgetsRun, time.Now())
}

// wasForgetRunAt keeps the oracle from believing a FORGET that the product has made up. Stored and gossiped times are rounded.
func (w *world) wasForgetRunAt(at time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.forgetsRun, func(run time.Time) bool { return run.Sub(at).Abs() <= time.Millisecond })
}

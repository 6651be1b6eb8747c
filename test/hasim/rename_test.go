package hasim

import (
	"fmt"
	"time"

	"fencepost/actors/frontend"
	"fencepost/actors/shard"
)

// A database that lists its own hosts has a shard that is named after them, so a reload replaces it by a new shard.

func (w *process) renameDuringFault() {
	w.memorableFault()
	for range 1 + w.rand.IntN(2) {
		w.in(w.upTo(5*time.Second), w.renameShard)
	}
	w.last(6 * time.Second)
}

// renameShard reloads all members, because the gossip goes by the shard's name. The operator waits for those that are frozen, and
// for the end of a SWITCHOVER, whose pause goes by that name too.
func (w *world) renameShard() {
	if wait := time.Until(w.noReloadUntil) + 50*time.Microsecond; wait > 0 {
		w.in(wait, w.renameShard)
		return
	}
	w.mark(&w.noReloadUntil, 10*time.Millisecond) // The supervisor runs one reload at a time.
	w.renames++
	w.trace("event", "a reload replaces the shard by %s", w.shardName())
	for _, p := range w.members {
		if !p.dead.Load() {
			p.replaceShard()
		}
	}
}

func (w *world) shardName() string {
	if w.renames == 0 {
		return "main"
	}
	return fmt.Sprint("main", w.renames)
}

// newShard makes a handle with the present name.
func (w *world) newShard() *shard.Shard {
	var servers []string
	for _, s := range w.servers {
		servers = append(servers, fmt.Sprint("server ", s.n))
	}
	handle := shard.NewShard(w.shardName())
	handle.SetServersAndDatabases(servers, "db")
	return handle
}

// replaceShard does what the supervisor does, in the same order.
func (w *process) replaceShard() {
	next, oldPID := w.newShard(), w.shardPID
	if !w.off(noInheritance) {
		next.InheritMatchingRecords([]shard.SharedRecord{w.shard.SharedRecord()})
	}
	w.mu.Lock()
	w.shard = next
	w.shardReplaced = time.Now()
	w.mu.Unlock()
	w.spawnShard(w.oracle.watchNewShard())
	w.system.Root.Stop(oldPID)
	w.reloadLanes()
	for _, sessions := range w.sessions {
		w.system.Root.Send(sessions, &frontend.Recheck{})
	}
}

// watchNewShard drops the hosts' answers and the views, and returns the list of hosts. What the process had concluded from those
// answers is still demanded of it.
func (o *oracle) watchNewShard() []shard.HostSetting {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.heard[o.last.SystemID] = max(o.heard[o.last.SystemID], o.last.Floor)
	o.replaced = replacedView{view: o.last, at: time.Now()}
	o.last = &shard.View{}
	o.starts = 0
	o.cut = time.Now()
	o.awaits = o.w.fleet != nil
	clear(o.shown)
	clear(o.copies.beside)
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	clear(o.w.stale.standbys)
	return o.hosts
}

// replacedView is the last view of the shard that a reload has ended.
type replacedView struct {
	view *shard.View
	at   time.Time
}

// viewOfGrant returns the view by which a grant is judged. A lane goes by the old shard's while the reload is in its mailbox.
func (o *oracle) viewOfGrant(epoch uint64) *shard.View {
	present := o.w.shard.View()
	isReloadOnItsWay := time.Since(o.replaced.at) < 50*time.Microsecond
	if isReloadOnItsWay && epoch != present.Epoch {
		return o.replaced.view
	}
	return present
}

package hasim

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/test/kit/actortest"
	"fencepost/test/kit/fakepg"
)

// The scenarios of what is around the servers: addresses, settings, operators and Fencepost's own actors.

// foreignCluster: an address leads to a server of another cluster for a while.
func (w *world) foreignCluster() {
	s := w.any()
	w.trace("event", "%s leads to another cluster", s.addr)
	w.route(s.addr, w.foreign)
	s.link.breakAll()
	w.in(w.upTo(4*time.Second), func() { w.comeHome(s) })
}

func (w *world) route(addr string, s *server) {
	w.mu.Lock()
	if old := w.routes[addr]; old != s {
		w.routes[addr], old.disturbed, s.disturbed = s, time.Now(), time.Now()
	}
	w.mu.Unlock()
}

func (w *process) configure(hosts []shard.HostSetting) {
	w.mu.Lock()
	w.complete = time.Time{}
	if len(hosts) == len(w.plan.full) {
		w.complete = time.Now()
	}
	w.mu.Unlock()
	w.trace("event", "hosts %v", hosts)
	w.system.Root.Send(w.shardPID, &shard.Configure{Settings: w.settingsWith(hosts)})
}

// reloadHosts removes and reorders hosts, and changes what is done without a primary; later the list is whole again.
func (w *process) reloadHosts() {
	w.plan.base.Refuse, w.plan.base.Warm = w.rand.IntN(3) == 0, w.rand.IntN(3)
	list := slices.Clone(w.plan.full)
	w.rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	w.configure(list[:1+w.rand.IntN(len(list))])
	w.in(w.upTo(5*time.Second), func() { w.configure(w.plan.full) })
}

// reloadPool gives the pool another size.
func (w *process) reloadPool() {
	w.plan.size = 1 + w.rand.IntN(5)
	w.trace("event", "pool of %d", w.plan.size)
	w.reloadLanes()
}

func (w *process) reloadLanes() {
	spec := w.plan.spec(w.shard)
	w.spec.Store(spec)
	for _, lanes := range w.lanes {
		w.system.Root.Send(lanes, &lane.Reload{Spec: func(lane.PoolKey) *lane.PoolSpec { return spec }})
	}
}

// crashActor makes an actor panic: the shard's, a monitor, a lane, a backend or a session.
func (w *process) crashActor() {
	prefix := pick(w.rand, w.shardPID.Id, w.shardPID.Id, w.shardPID.Id+"/", "fencepost/lanes-", "fencepost/sessions-")
	var names []string
	for _, name := range actortest.Names(w.system) {
		rest, ok := strings.CutPrefix(name, prefix)
		if ok && (prefix == w.shardPID.Id) == (rest == "") && len(rest) != 1 { // not the root of a loop's lanes or sessions
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return
	}
	name := names[w.rand.IntN(len(names))]
	w.trace("event", "crash of %s", name)
	w.system.Root.Send(w.system.NewLocalPID(name), crash{})
}

// poisonActor makes an actor panic in the middle of what it does: when it logs its next transition.
func (w *process) poisonActor() {
	text := pick(w.rand, `"message":"shard: view"`, `"message":"shard: doubt"`, `"message":"shard: demoted"`, `"message":"shard: state"`,
		`"message":"shard: doubt over"`, `"message":"server connection lost"`, `"message":"server login failed"`)
	w.trace("event", "poison %s", text)
	w.poison.Store(&text)
}

// poisonFence makes a lane panic with a checkout in its hand whose fence has failed: the primary's answers make no sense, which
// puts it in doubt as soon as its monitor hears one.
func (w *process) poisonFence() {
	p := w.primary()
	if p == nil {
		return
	}
	w.trace("event", "%s fails its fences, and a lane", p)
	p.change(func() { p.id.Trouble = &fakepg.Error{Severity: "ERROR", Code: "53200", Message: "out of memory"} })
	text := `"message":"fence failed"`
	w.poison.Store(&text)
	w.in(time.Second+w.upTo(3*time.Second), func() { p.change(p.sensible) })
}

func (w *process) loseMessages() {
	w.trace("event", "messages get lost")
	w.lossy.Store(true)
	w.in(w.upTo(6*time.Second), func() { w.lossy.Store(false) })
}

// changeNames changes what names resolve to.
func (w *world) changeNames() {
	if !w.plan.named() {
		return
	}
	w.setZone(func(zone map[string][]string) {
		name := "db.sim"
		if len(w.plan.full) > 1 {
			name = fmt.Sprintf("db%d.sim", 1+w.rand.IntN(len(w.servers)))
		}
		switch list := zone[name]; {
		case w.rand.IntN(4) == 0:
			delete(zone, name)
		case len(list) > 1:
			zone[name] = slices.Delete(slices.Clone(list), 0, 1)
		default:
			zone[name] = []string{fmt.Sprintf("10.0.0.%d", 1+w.rand.IntN(len(w.servers)))}
		}
	})
	w.in(w.upTo(6*time.Second), w.wholeZone)
}

func (w *world) setZone(f func(map[string][]string)) {
	w.mu.Lock()
	f(w.zone)
	w.trace("event", "names %v", w.zone)
	w.moved = time.Now()
	w.mu.Unlock()
}

func (w *world) wholeZone() {
	w.setZone(func(zone map[string][]string) {
		zone["db.sim"] = nil
		for n := range w.servers {
			addr := fmt.Sprintf("10.0.0.%d", n+1)
			zone[fmt.Sprintf("db%d.sim", n+1)] = []string{addr}
			zone["db.sim"] = append(zone["db.sim"], addr)
		}
	})
}

func (w *process) forget() {
	w.trace("event", "FORGET")
	w.noteForgetGiven()
	w.system.Root.Send(w.shardPID, &shard.Forget{})
}

func (w *world) noteForgetGiven() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.members {
		p.lessons = nil
	}
	w.forgot = time.Now()
}

// barMonitors: a server, or each, does not let its monitor in any more; clients are welcome.
func (w *world) barMonitors() {
	list := []*server{w.any()}
	if w.rand.IntN(2) == 0 {
		list = w.servers
	}
	for _, s := range list {
		w.trace("event", "no monitors on %s", s)
		s.pg.Bar(watcher, &fakepg.Error{Severity: "FATAL", Code: "28P01", Message: "password authentication failed"})
		if w.rand.IntN(2) == 0 {
			s.link.breakAll()
		}
	}
	d := w.upTo(6 * time.Second)
	for _, s := range list {
		w.mark(&s.barred, d)
	}
	w.in(d, func() {
		for _, s := range list {
			s.pg.Bar(watcher, nil)
		}
	})
}

// moveAddress: the address of the primary is taken over by the standby that is promoted. Connections to the old one stay.
func (w *world) moveAddress() {
	p, list := w.primary(), w.standbys()
	if p == nil || len(list) == 0 {
		return
	}
	s := list[0]
	s.promote(false)
	w.follow(s)
	w.trace("event", "%s leads to %s", p.addr, s)
	w.route(p.addr, s)
	if w.lost == nil && len(list) > 1 && !w.plan.named() && w.rand.IntN(2) == 0 { // for good, as a service's: the old primary lives on
		w.lost, w.heir = p, s
		w.plan.full = slices.DeleteFunc(slices.Clone(w.plan.full), func(h shard.HostSetting) bool { return h.Addr == s.addr })
		for _, q := range w.members {
			q.configure(w.plan.full)
		}
		return
	}
	w.in(w.upTo(5*time.Second), func() { w.comeHome(p) })
	w.rejoin(p, w.upTo(5*time.Second))
}

// comeHome makes an address lead to its own server again, or to the one that has it for good; what was connected elsewhere over it is not
// any more.
func (w *world) comeHome(s *server) {
	addr := s.addr
	if s == w.lost {
		if s = w.heir; w.at(addr) == s {
			return
		}
	}
	if w.at(addr) != s {
		w.trace("event", "%s leads home", addr)
	}
	w.route(addr, s)
	for _, other := range append(w.servers, w.foreign) {
		if other != s {
			other.link.breakThose(func(c *serverEnd) bool { return c.addr == addr })
		}
	}
}

// plannedSwitchover holds writes back before another server takes over, or does not.
func (w *process) plannedSwitchover() {
	id := fmt.Sprintf("switchover %d", w.rand.Uint64())
	w.trace("event", "hold")
	w.pausing.Store(true)
	w.system.Root.Send(w.shardPID, &shard.PauseWrites{ID: id, For: w.upTo(5 * time.Second)})
	switch w.rand.IntN(3) {
	case 0:
		w.in(w.upTo(3*time.Second), func() { w.system.Root.Send(w.shardPID, &shard.ResumeWrites{ID: id}) })
	case 1:
		w.in(w.upTo(time.Second), w.switchover)
	}
}

// crashLane makes a lane fail with the losses of its connections on their way to it.
func (w *process) crashLane() {
	if p := w.primary(); p != nil {
		p.link.breakAll()
	}
	loop := w.rand.IntN(w.plan.loops)
	w.later(w.rand.IntN(8), func() { // sockets are read meanwhile
		w.trace("event", "crash of the lane on loop %d", loop)
		w.system.Root.Send(w.system.NewLocalPID(fmt.Sprintf("fencepost/lanes-%d/db/u", loop)), crash{})
	})
}

func (w *process) control(v lane.Verb) {
	for _, lanes := range w.lanes {
		w.system.Root.Send(lanes, &lane.Control{Verb: v})
	}
}

// console is what an operator may do to the pool.
func (w *process) console() {
	if w.rand.IntN(2) == 0 {
		w.trace("event", "RECONNECT")
		w.control(lane.Reconnect)
		return
	}
	w.trace("event", "PAUSE")
	w.control(lane.Pause)
	d := w.upTo(3 * time.Second)
	w.mark(&w.held, d)
	time.AfterFunc(d, func() { w.later(0, func() { w.control(lane.Resume) }) }) // also if the cluster is whole by then
}

// begin starts a process at the place of one that was killed. With its state file it knows what that one knew.
func (w *world) begin(place int) *process {
	old, p := w.members[place], w.newProcess(place)
	p.machine = old.machine
	p.oracle.heard[ourCluster] = 1 // an old state file has that
	isSibling := func(q *process) bool { return q != old && q.machine == old.machine }
	sharesFile := w.plan.files && slices.ContainsFunc(w.members, isSibling) // One process cannot lose it alone.
	if old.kept || sharesFile {
		p.inheritFile(old)
	} else if w.plan.files {
		old.loseFile()
	}
	w.mu.Lock()
	w.killed, w.members[place] = append(w.killed, old), p
	w.mu.Unlock()
	p.joinSibling()
	p.start()
	p.trace("event", "started")
	return p
}

// loseFile removes the state file of a process that is dead, or leaves an old copy of another fleet's.
func (w *process) loseFile() {
	file := w.stateFile()
	os.Remove(file)
	_ = os.Remove(file + ".record")
	if w.rand.IntN(2) == 0 {
		w.trace("event", "an old state file of a later generation")
		old := fmt.Sprintf(`{"system_identifier":"%d","generation":%d,"timeline":1,"host":"10.0.0.1:5432","seen":"1999-12-01T00:00:00Z"}`, ourCluster, 3+w.births)
		if err := os.WriteFile(file, []byte(old), 0o600); err != nil {
			w.world.problem("%v", err)
		}
	}
}

// restart kills a process and starts it anew, with its state file, without one, or with an old copy of another fleet's.
func (w *process) restart() { w.restartWith(w.plan.files && w.rand.IntN(3) > 0) }

func (w *process) restartWith(file bool) {
	if w.dead.Load() {
		return
	}
	w.kill()
	w.kept = file
	w.in(w.upTo(time.Second), func() { w.begin(w.place) })
}

// startAmongStrangers starts a process that knows nothing while the primary is down and a standby's address is another cluster's.
func (w *process) startAmongStrangers() {
	p, list := w.primary(), w.standbys()
	if p == nil || len(list) < 2 {
		return
	}
	p.crash(false)
	w.trace("event", "%s leads to another cluster", list[1].addr)
	w.route(list[1].addr, w.foreign)
	list[1].link.breakAll()
	w.restartWith(false)
	d := time.Second + w.upTo(4*time.Second)
	w.failover(d, false)
	w.in(d+w.upTo(2*time.Second), func() { w.comeHome(list[1]) })
	w.rejoin(p, d+w.upTo(3*time.Second))
}

package hasim

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/shardstate"
	"fencepost/actors/shard/statefile"
)

// diskFault is what is wrong with the disks of all machines.
type diskFault struct {
	from, until          time.Time
	loadTakes, saveTakes time.Duration
	isFull               bool
}

var errDiskFull = errors.New("the simulated disk is full")

// catchUp is how long after a fault of the disk the state file may still be out of date: a slow save, or the pause after a failed one.
const catchUp = 6 * time.Second

// slowDiskDuringFault lets the disk fail. During that or afterwards, the state file is needed.
func (w *process) slowDiskDuringFault() {
	w.memorableFault()
	if !w.plan.files {
		return
	}
	f := diskFault{saveTakes: w.upTo(4 * time.Second)}
	f.loadTakes = pick(w.rand, w.upTo(statefile.ReadTimeout), statefile.ReadTimeout+w.upTo(3*time.Second))
	if w.rand.IntN(3) == 0 {
		f.saveTakes = 0
		f.isFull = true
	}
	const lasts = 3 * time.Second
	begins := w.upTo(4 * time.Second)
	w.in(begins, func() { w.breakDisk(f, lasts) })
	needed := begins + w.upTo(lasts-time.Second)
	over := needed + f.loadTakes + 4*time.Second
	if w.rand.IntN(4) == 0 {
		needed = begins + lasts + catchUp + contact
		over = needed + 4*time.Second
	}
	w.in(needed, func() {
		p := w.members[w.place]
		restart := func() { p.restartWith(true) }
		pick(w.rand, restart, restart, p.upgrade, p.renameShard)()
	})
	w.last(over)
}

// startWithLateFile restarts this process while only its state file shows that the one writable server was deposed.
func (w *process) startWithLateFile() {
	w.loseSuccessor()
	if !w.plan.files {
		return
	}
	f := diskFault{loadTakes: statefile.ReadTimeout + w.upTo(time.Second)}
	w.in(3*time.Second, func() {
		w.breakDisk(f, 2*time.Second)
		w.members[w.place].restartWith(true)
	})
	w.last(f.loadTakes + 6*time.Second)
}

func (w *world) breakDisk(f diskFault, lasts time.Duration) {
	w.trace("event", "for %v a load takes %v and a save %v; the disk is full: %t", lasts, f.loadTakes, f.saveTakes, f.isFull)
	f.from = time.Now().Add(-w.unsavedFor(time.Now()))
	f.until = time.Now().Add(lasts)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.diskFault = f
}

// presentDiskFault is zero while the disk works.
func (w *world) presentDiskFault() diskFault {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Now().After(w.diskFault.until) {
		return diskFault{}
	}
	return w.diskFault
}

// unsavedFor is the age of the oldest news that the disk may have kept from the file of a process which ran until some time.
func (w *world) unsavedFor(ranUntil time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if f := w.diskFault; ranUntil.Before(f.until.Add(f.loadTakes + catchUp)) {
		return time.Since(f.from)
	}
	return 0
}

// disk is the product's store behind the history's faults.
type disk struct{ *process }

// Load implements shard.StateStore.
func (d disk) Load(path string, log zerolog.Logger) shardstate.Record {
	takes := d.presentDiskFault().loadTakes
	isLate := takes >= statefile.ReadTimeout
	if isLate {
		d.hasLateLoad.Store(true)
	}
	if !d.wait(takes) {
		return shardstate.Record{}
	}
	r := statefile.Disk{}.Load(path, log)
	if isLate {
		d.inheritLate(r)
	}
	return d.offer(r)
}

// Save implements shard.StateStore. It is slow before the write and after it, so what it returns is out of date too.
func (d disk) Save(path string, own shardstate.Record) (shardstate.Record, error) {
	f := d.presentDiskFault()
	if !d.wait(f.saveTakes/2) || f.isFull {
		return shardstate.Record{}, errDiskFull
	}
	stored, err := statefile.Disk{}.Save(path, own)
	d.wait(f.saveTakes / 2)
	return d.offer(stored), err
}

// wait reports whether the process still runs after that time.
func (d disk) wait(takes time.Duration) bool {
	if takes == 0 {
		return true
	}
	select {
	case <-time.After(takes):
		return !d.dead.Load()
	case <-d.buried:
		return false
	}
}

// offer shows the oracle what the shard is about to get from the file.
func (d disk) offer(r shardstate.Record) shardstate.Record {
	if d.off(noLateFile) && d.hasLateLoad.Load() {
		return shardstate.Record{}
	}
	d.oracle.mu.Lock()
	defer d.oracle.mu.Unlock()
	d.oracle.offered(r)
	return r
}

// inheritFile has a new process know what the one before it has saved. If the file is late, that counts from when it is read.
func (w *process) inheritFile(old *process) {
	unsaved := contact + w.unsavedFor(old.died)
	if w.presentDiskFault().loadTakes < statefile.ReadTimeout {
		w.inherit(old, unsaved)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unread = old.lessonsOlderThan(unsaved)
}

func (w *process) inheritLate(r shardstate.Record) {
	w.trace("event", "the state file answers at last")
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lateFile, w.lateAt = r, time.Now()
	for _, l := range w.unread {
		if w.forgot.Before(l.at) {
			w.learn(l.timeline)
		}
	}
}

// recallsLate reports whether a late file has just named a cluster. That choice is an earlier process's, and was judged there.
func (w *process) recallsLate(cluster uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cluster != 0 && w.lateFile.SystemID == cluster && !w.obeyed.After(w.lateAt)
}

// ignoresLateBar reports whether a write went to a copy although the file with its bar had been read. With world.mu held.
func (w *process) ignoresLateBar(c written) bool {
	isUnchanged := !slices.ContainsFunc(w.servers, func(s *server) bool { return s.truth[len(s.truth)-1].at.After(w.lateAt.Add(-contact)) })
	isKnown := c.sent.Sub(later(w.lateAt, w.thawed)) > slack
	isBarred := w.isCopyOfLateFile(c.on) && !w.somebodySaidSo(c.on, w.lateFile.Floor.Seen)
	lastPrimary := w.routes[string(w.lateFile.Primary.Value.Host)]
	mayBeFollowed := lastPrimary == nil || lastPrimary == c.on || lastPrimary.id.InRecovery
	barStands := isBarred && isUnchanged && !mayBeFollowed
	return barStands && isKnown
}

// isCopyOfLateFile reports whether the server was elected only because the file with its bar was late, and another one really has been
// the primary on its timeline. Such a copy must be given up. With world.mu held.
func (w *process) isCopyOfLateFile(s *server) bool {
	isBarred := slices.ContainsFunc(w.lateFile.Bans.Values(), func(b shardstate.ElectionBan) bool { return string(b.Host) == s.addr && b.Timeline == s.id.Timeline })
	return isBarred && incident{process: w, on: s}.rivalled(func(t truth, _ time.Time) bool { return t.id.Timeline == s.id.Timeline })
}

// awaitFile dates the birth of a process that knows nothing from when it stops waiting for its file, since it probes no host before.
func (w *process) awaitFile() {
	takes := min(w.presentDiskFault().loadTakes, statefile.ReadTimeout)
	if w.shard.SharedRecord().Record.Floor.Timeline == 0 {
		w.mark(&w.born, takes)
	}
}

// reportsDiskFault reports whether a line of the log is true to a fault that this process's disk has had. That does need a person.
func (w *process) reportsDiskFault(line []byte) bool {
	isOverdue := w.hasLateLoad.Load() && bytes.Contains(line, []byte("the state file does not answer"))
	return isOverdue || bytes.Contains(line, []byte(errDiskFull.Error()))
}

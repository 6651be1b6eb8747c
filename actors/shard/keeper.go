package shard

import (
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/known"
	"fencepost/actors/shard/source"
	"fencepost/actors/shard/store"
	"fencepost/actors/strategy"
	"fencepost/internal/guard"
	"fencepost/internal/seldom"
)

// This file decides when the state file is read and written. That happens on a goroutine, one visit at a time.

// Store is where records outlive the process. See store.Disk.
type Store interface {
	Load(path string, log zerolog.Logger) known.Record
	Save(path string, own known.Record) (stored known.Record, err error)
}

const (
	// saveEvery is how far the file may be behind with positions: a copy that lacks only later commits is not recognised after a restart.
	// It is also how soon a process learns what another one has written.
	saveEvery = 2 * time.Second
	// retrySave is how long after a failed write the next one comes.
	retrySave = 5 * time.Second
)

// visit is one Load or Save. Its goroutine owns the results until it closes Done.
type visit struct {
	*source.Keeping
	path   string
	isLoad bool
	stored known.Record
}

// keeper outlives a restart of the actor.
type keeper struct {
	running *visit
	// awaited is the next Save, if somebody waits for it.
	awaited *source.Keeping
	// path and record are those of the last Save.
	path      string
	record    known.Record
	due       time.Time
	hasFailed bool
	failures  seldom.Line
}

// next returns a Save that will have all that is known now.
func (k *keeper) next() *source.Keeping {
	if k.awaited == nil {
		k.awaited = &source.Keeping{Done: make(chan struct{})}
	}
	return k.awaited
}

// ended returns the running visit once, when it is over, and nil otherwise.
func (k *keeper) ended() (v *visit) {
	if k.running == nil {
		return nil
	}
	select {
	case <-k.running.Done:
		v, k.running = k.running, nil
	default:
	}
	return v
}

// startVisit runs a visit, and wakes the actor at its end.
func (a *decider) startVisit(v *visit, work func() (known.Record, error)) {
	k := &a.mem.keeper
	v.Keeping = k.next()
	k.running, k.awaited = v, nil
	root, self := a.ctx.ActorSystem().Root, a.ctx.Self()
	guard.Go(strategy.Owner(a.ctx), func() {
		v.Err = guard.Call(func() (err error) {
			v.stored, err = work()
			return err
		})
		close(v.Done)
		root.Send(self, visitEnded{})
	})
}

// load reads the state file of a shard that has not begun. stateOverdue ends the wait for it.
func (a *decider) load(path string) {
	overdue := strategy.SendAfter(a.ctx, store.Patience, stateOverdue{})
	v := &visit{path: path, isLoad: true}
	a.startVisit(v, func() (known.Record, error) {
		defer overdue.Stop()
		return a.cfg.Store.Load(path, a.log), nil
	})
	a.cfg.Shard.addUnread(v)
}

// awaitLoad handles a message while the state file is being read. Few messages come in that time, and they are kept.
func (a *decider) awaitLoad(message any) {
	switch message.(type) {
	case visitEnded:
		if v := a.mem.keeper.ended(); v != nil {
			a.mem.record = known.Learn(v.stored, a.mem.record)
			a.begin()
			a.cfg.Shard.dropUnread(v)
		}
	case stateOverdue:
		a.logOverdue()
		a.begin()
	default:
		a.mem.early = append(a.mem.early, message)
	}
}

func (a *decider) logOverdue() {
	a.log.Error().Str("state_file", a.mem.settings.StateFile).
		Msg("shard: the state file does not answer, so clients are served without it: until it does, a primary on an older timeline than the last one would not be noticed")
}

// takeVisit learns what a visit has found, if one has ended.
func (a *decider) takeVisit(now time.Time) {
	k := &a.mem.keeper
	v := k.ended()
	if v == nil {
		return
	}
	a.learn(now, election.Learnt{Record: v.stored, IsEarlier: v.isLoad})
	a.cfg.Shard.dropUnread(v)
	k.hasFailed = v.Err != nil
	if !k.hasFailed {
		k.failures = seldom.Line{}
		return
	}
	k.due = now.Add(retrySave)
	count, isDue := k.failures.Due(now)
	if !isDue {
		return
	}
	a.log.Error().Str("state_file", v.path).Err(v.Err).Int("count", count).Msg("shard: the state file cannot be written")
	if n := k.record.Notice; n != nil && (v.stored.Notice == nil || n.Posted.After(v.stored.Notice.Posted)) {
		a.log.Error().Str("file", v.path+store.NoticeSuffix).Err(v.Err).Int("count", count).Msg("shard: the notice cannot be kept: a restart would forget it")
	}
}

// save writes the record at once if it has news, and otherwise now and then.
func (a *decider) save(now time.Time) {
	k, path, r := &a.mem.keeper, a.mem.settings.StateFile, a.mem.record
	isBusy := k.running != nil && k.running.path == path // A disk that hangs does not hold up a new path.
	if path == "" || isBusy {
		return
	}
	isDue := !now.Before(k.due) || k.awaited != nil || path != k.path
	if !isDue && (k.hasFailed || known.SameButForPositions(k.record, r)) {
		return
	}
	k.path, k.record, k.due = path, r, now.Add(saveEvery)
	a.startVisit(&visit{path: path}, func() (known.Record, error) { return a.cfg.Store.Save(path, r) })
}

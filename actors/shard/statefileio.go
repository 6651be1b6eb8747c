package shard

import (
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/shardstate"
	"fencepost/actors/shard/source"
	"fencepost/actors/shard/statefile"
	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
	"fencepost/internal/supervision"
)

// This file decides when the state file is read and written. That happens on a goroutine, one operation at a time. After state_file has
// changed, however, an operation on the old path may still be running.

// StateStore keeps shard records across restarts of the process. See statefile.Disk.
type StateStore interface {
	Load(path string, log zerolog.Logger) shardstate.Record
	Save(path string, own shardstate.Record) (stored shardstate.Record, err error)
}

const (
	// stateSaveInterval is how far the WAL positions in the state file may lag. After a restart, a copy of the primary that lacks only
	// later commits is not recognised. The interval is also how soon a process learns what another process has written to the file.
	stateSaveInterval = 2 * time.Second
	// stateSaveRetryDelay is the pause before a failed write is tried again.
	stateSaveRetryDelay = 5 * time.Second
)

// stateFileOp is one Load or Save. Its goroutine owns the results until it closes Done.
type stateFileOp struct {
	*source.Keeping
	path   string
	isLoad bool
	stored shardstate.Record
}

// stateFileIO tracks the reads and writes of the state file. It outlives a restart of the actor.
type stateFileIO struct {
	runningOp *stateFileOp
	// awaitedSave signals the end of the next Save. It is nil unless somebody waits for that Save.
	awaitedSave *source.Keeping
	// savedPath and savedRecord are the arguments of the last Save.
	savedPath    string
	savedRecord  shardstate.Record
	nextSaveAt   time.Time
	lastOpFailed bool
	failureLog   loglimit.Limiter
}

// nextSave returns a handle for waiting on the next Save, which will include everything that the record holds at this moment.
func (k *stateFileIO) nextSave() *source.Keeping {
	if k.awaitedSave == nil {
		k.awaitedSave = &source.Keeping{Done: make(chan struct{})}
	}
	return k.awaitedSave
}

// takeFinishedOp returns the running operation if it has finished, and nil otherwise. It returns each operation only once.
func (k *stateFileIO) takeFinishedOp() (v *stateFileOp) {
	if k.runningOp == nil {
		return nil
	}
	select {
	case <-k.runningOp.Done:
		v, k.runningOp = k.runningOp, nil
	default:
	}
	return v
}

// startStateFileOp runs work on a goroutine, and sends the actor visitEnded when it has finished.
func (a *decider) startStateFileOp(v *stateFileOp, work func() (shardstate.Record, error)) {
	k := &a.mem.keeper
	v.Keeping = k.nextSave()
	k.runningOp = v
	k.awaitedSave = nil
	root, self := a.ctx.ActorSystem().Root, a.ctx.Self()
	guard.Go(supervision.PanicForwarder(a.ctx), func() {
		v.Err = guard.PanicToError(func() (err error) {
			v.stored, err = work()
			return err
		})
		close(v.Done)
		root.Send(self, visitEnded{})
	})
}

// startStateLoad starts reading the state file, before the shard begins its work. If that takes too long, the message stateOverdue ends the
// wait.
func (a *decider) startStateLoad(path string) {
	overdue := supervision.SendAfter(a.ctx, statefile.ReadTimeout, stateOverdue{})
	v := &stateFileOp{path: path, isLoad: true}
	a.startStateFileOp(v, func() (shardstate.Record, error) {
		defer overdue.Stop()
		return a.cfg.Store.Load(path, a.log), nil
	})
	a.cfg.Shard.addPendingLoads(v)
}

// receiveWhileLoading handles a message while the state file is being read. Messages that do not concern the load are kept for later. Few
// arrive in that time.
func (a *decider) receiveWhileLoading(message any) {
	switch message.(type) {
	case visitEnded:
		if v := a.mem.keeper.takeFinishedOp(); v != nil {
			a.mem.record = shardstate.Reconcile(v.stored, a.mem.record)
			a.begin()
			a.cfg.Shard.removePendingLoad(v)
		}
	case stateOverdue:
		a.logStateLoadTimeout()
		a.begin()
	default:
		a.mem.early = append(a.mem.early, message)
	}
}

func (a *decider) logStateLoadTimeout() {
	a.log.Error().Str("state_file", a.mem.settings.StateFile).
		Msg("shard: the state file does not answer, so clients are served without it: until it does, a primary on an older timeline than the last one would not be noticed")
}

// handleFinishedStateFileOp merges the record that a finished Load or Save has found in the file, and logs a failure. It does nothing if no
// operation has finished.
func (a *decider) handleFinishedStateFileOp(now time.Time) {
	k := &a.mem.keeper
	v := k.takeFinishedOp()
	if v == nil {
		return
	}
	a.mergeRecord(now, election.Learnt{Record: v.stored, IsEarlier: v.isLoad})
	a.cfg.Shard.removePendingLoad(v)
	k.lastOpFailed = v.Err != nil
	if !k.lastOpFailed {
		k.failureLog = loglimit.Limiter{}
		return
	}
	k.nextSaveAt = now.Add(stateSaveRetryDelay)
	count, isDue := k.failureLog.ShouldLog(now)
	if !isDue {
		return
	}
	a.log.Error().Str("state_file", v.path).Err(v.Err).Int("count", count).Msg("shard: the state file cannot be written")
	if n := k.savedRecord.WebhookNotice; n != nil && (v.stored.WebhookNotice == nil || n.PostedAt.After(v.stored.WebhookNotice.PostedAt)) {
		a.log.Error().Str("file", v.path+statefile.NoticeSuffix).Err(v.Err).Int("count", count).Msg("shard: the notice cannot be kept: a restart would forget it")
	}
}

// saveStateIfDue writes the record every stateSaveInterval. It writes at once if somebody waits for the Save, if the path is new, or if
// more than the WAL positions has changed. After a failed write, a changed record waits for stateSaveRetryDelay.
func (a *decider) saveStateIfDue(now time.Time) {
	k, path, r := &a.mem.keeper, a.mem.settings.StateFile, a.mem.record
	isBusy := k.runningOp != nil && k.runningOp.path == path // A disk that hangs does not hold up a new path.
	if path == "" || isBusy {
		return
	}
	isDue := !now.Before(k.nextSaveAt) || k.awaitedSave != nil || path != k.savedPath
	if !isDue && (k.lastOpFailed || shardstate.EqualIgnoringPositions(k.savedRecord, r)) {
		return
	}
	k.savedPath = path
	k.savedRecord = r
	k.nextSaveAt = now.Add(stateSaveInterval)
	a.startStateFileOp(&stateFileOp{path: path}, func() (shardstate.Record, error) { return a.cfg.Store.Save(path, r) })
}

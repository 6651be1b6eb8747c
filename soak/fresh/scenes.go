package fresh

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// hindrance does something to the standbys before the clients begin. undo ends it.
type hindrance func(context.Context, *lab) (undo func() error, err error)

// scene is what happens to the servers while the clients work.
type scene struct {
	name    string
	hinder  hindrance
	async   bool // commits do not wait for their WAL to be written
	lags    bool // standbys are certainly behind: the control must have stale reads
	patient bool // reads wait for as long as the standbys take, and so are few
	serves  bool // a standby keeps up: without reads there the scene has shown nothing
	// synchronous says that commits wait for a standby, so that no write may vanish.
	synchronous bool
	failover    func(*lab, context.Context, *load) error
}

var scenes = []scene{
	{name: "healthy", hinder: delay(), serves: true},
	{name: "delay-50ms", hinder: delay("50ms", "50ms"), lags: true},
	{name: "delay-500ms", hinder: delay("500ms", "500ms"), lags: true},
	{name: "one-behind", hinder: delay("500ms"), lags: true, serves: true},
	{name: "paused", hinder: pause, lags: true},
	{name: "stutter", hinder: stutter},
	{name: "async", hinder: delay(), async: true, lags: true},
	{name: "wait-delay", hinder: delay("50ms", "50ms"), patient: true, serves: true},
	{name: "wait-async", hinder: delay(), async: true, patient: true, serves: true},
	{name: "crash", hinder: delay(), failover: (*lab).crash, serves: true},
	{name: "switchover", hinder: delay(), failover: (*lab).switchover, serves: true},
	{name: "beside", hinder: delay(), failover: (*lab).promoteBeside, serves: true},
	{name: "sync", hinder: synchronous("on", delay()), synchronous: true, serves: true},
	{name: "sync-2ms", hinder: synchronous("remote_apply", delay("2ms")), synchronous: true, serves: true},
	{name: "sync-stutter", hinder: synchronous("remote_apply", stutter), synchronous: true},
	{name: "sync-crash", hinder: synchronous("on", delay()), synchronous: true, failover: (*lab).crash, serves: true},
}

// Scenes are the names of all scenes, in the order in which they run.
func Scenes() (names []string) {
	for _, s := range scenes {
		names = append(names, s.name)
	}
	return names
}

// delay has the first standbys replay each commit so much later.
func delay(by ...string) hindrance {
	return func(_ context.Context, l *lab) (func() error, error) {
		set := func(value func(i int) string) (err error) {
			for i := range by {
				err = errors.Join(err, l.cluster.Standbys()[i].Configure(map[string]string{"recovery_min_apply_delay": value(i)}))
			}
			return err
		}
		return func() error { return set(func(int) string { return "0" }) }, set(func(i int) string { return by[i] })
	}
}

const (
	pauseSQL  = "SELECT pg_wal_replay_pause()"
	resumeSQL = "SELECT pg_wal_replay_resume()"
)

func (l *lab) onStandbys(ctx context.Context, sql string) (err error) {
	for _, n := range l.cluster.Standbys() {
		err = errors.Join(err, n.Exec(ctx, sql))
	}
	return err
}

func pause(ctx context.Context, l *lab) (func() error, error) {
	return func() error { return l.onStandbys(context.WithoutCancel(ctx), resumeSQL) }, l.onStandbys(ctx, pauseSQL)
}

// stutter pauses and resumes each standby at random, so that reads keep turning from the standbys to the primary and back.
func stutter(ctx context.Context, l *lab) (func() error, error) {
	going, stop := context.WithCancel(ctx)
	var g errgroup.Group
	for _, n := range l.cluster.Standbys() {
		g.Go(func() (err error) { // ends with stop
			defer try.Catch(&err)
			ctx := context.WithoutCancel(ctx)
			for poll.For(going, rand.N(time.Second)) == nil {
				try.To(n.Exec(ctx, pauseSQL))
				poll.At(time.Now().Add(rand.N(300*time.Millisecond)), going.Done())
				try.To(n.Exec(ctx, resumeSQL))
			}
			return nil
		})
	}
	return func() error { stop(); return g.Wait() }, nil
}

// freeze stops the standbys' processes: they answer nothing, and their sockets stay open.
func freeze(_ context.Context, l *lab) (func() error, error) {
	each := func(do func(*pgcluster.Node) error) (err error) {
		for _, n := range l.cluster.Standbys() {
			err = errors.Join(err, do(n))
		}
		return err
	}
	return func() error { return each((*pgcluster.Node).Thaw) }, each((*pgcluster.Node).Freeze)
}

// promote turns the clients that write directly to next before it is promoted, so that they commit there before a member can know of it.
func (l *lab) promote(ctx context.Context, ld *load, next *pgcluster.Node, oldLives bool) (err error) {
	defer try.Catch(&err)
	try.To(l.account.collect(ctx))
	ld.book.promote(next.Port, oldLives)
	ld.primary.Store(next)
	return next.Promote(ctx)
}

// crash kills the primary and promotes a standby, without asking which one has more. The other one may have replayed what the new primary
// never got, and goes on answering for a while.
func (l *lab) crash(ctx context.Context, ld *load) (err error) {
	defer try.Catch(&err)
	old, next, other := l.cluster.Primary(), l.cluster.Standbys()[0], l.cluster.Standbys()[1]
	try.To(l.account.collect(ctx))
	try.To(old.Kill())
	try.To(l.promote(ctx, ld, next, false))
	try.To(poll.For(ctx, time.Second))
	return l.rebuild(ctx, next, old, other)
}

func (l *lab) switchover(ctx context.Context, ld *load) (err error) {
	defer try.Catch(&err)
	old, next, other := l.cluster.Primary(), l.cluster.Standbys()[0], l.cluster.Standbys()[1]
	try.To(l.account.collect(ctx))
	try.To(old.Stop(ctx, pgcluster.Fast))
	try.To(l.promote(ctx, ld, next, false))
	try.To(other.Follow(ctx, next))
	try.To(old.Follow(ctx, next))
	return old.Start(ctx)
}

// promoteBeside promotes a standby while the primary lives, and keeps its other standby. Some clients go on writing there, and its WAL is
// pushed far ahead: the positions of the old history are then the larger ones, and say nothing about the new one.
func (l *lab) promoteBeside(ctx context.Context, ld *load) (err error) {
	defer try.Catch(&err)
	old, next, other := l.cluster.Primary(), l.cluster.Standbys()[0], l.cluster.Standbys()[1]
	ld.deposed.Store(old)
	try.To(l.promote(ctx, ld, next, true))
	try.To(old.Exec(ctx, "SELECT pg_switch_wal()"))
	try.To(poll.For(ctx, 2*time.Second))
	try.To(l.account.collect(ctx))
	ld.deposed.Store(nil)
	try.To(old.Kill())
	return l.rebuild(ctx, next, old, other)
}

func (l *lab) rebuild(ctx context.Context, from *pgcluster.Node, nodes ...*pgcluster.Node) (err error) {
	defer try.Catch(&err)
	for _, n := range nodes {
		try.To(l.account.collect(ctx))
		try.To(n.Rebuild(ctx, from))
	}
	return nil
}

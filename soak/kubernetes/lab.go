package kubernetes

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/prometheus"
	"fencepost/soak/rig/try"
)

const (
	// patience bounds a wait. Only a hang reaches it.
	patience = 2 * time.Minute
	// rolloutPatience bounds the replacement of all pods.
	rolloutPatience = 5 * time.Minute
)

// lab is one kind of release in a namespace of its own, with its servers, its applications and its Prometheus. Its methods end the
// lab's run at an error, by package try, unless they return one.
type lab struct {
	plan           *plan
	kind           string
	namespace      string
	dir            string // Its files *.log are saved after the run.
	out            io.Writer
	record         *record
	cleanups       []func() error
	prometheusAddr string
	prometheus     *prometheus.Server
	pods           podList

	primary string       // the name of its pod
	book    *ledger.Book // of the present database; nil while there is none

	installed build    // what helm has installed last
	replicas  int      // the chart's value
	hosts     []string // the chart's value
	service   string   // host:port of the Service
	ca        string   // the file with the CA of the members' certificate
	password  string   // that the applications use

	load *load // nil while no application runs
}

func newLab(p *plan, kind, prometheusAddr string, out io.Writer) *lab {
	return &lab{
		plan:           p,
		kind:           kind,
		namespace:      strings.ToLower(kind),
		dir:            filepath.Join(p.Dir, kind),
		out:            out,
		record:         &record{kind: kind},
		prometheusAddr: prometheusAddr,
		replicas:       fleetSize,
		hosts:          hostsOf(servers[:2]),
	}
}

// play does the stages, up to the first that cannot be completed. All that happens is in the record.
func (l *lab) play(ctx context.Context, stages []stage) {
	l.record.begin(stage{name: "servers"}, time.Now())
	l.attempt(func() {
		l.start(ctx)
		l.say("%s", l.record.finish(time.Now()))
		for i, s := range stages {
			l.say("step %d of %d: %s", i+1, len(stages), s.name)
			l.playStage(ctx, s)
		}
	})
	l.attempt(l.stopLoad)
	if ctx.Err() == nil {
		l.attempt(func() { l.describePods(ctx) })
		l.attempt(func() { l.checkLedger(ctx) })
	}
	for _, cleanup := range slices.Backward(l.cleanups) {
		l.attempt(func() { try.To(cleanup()) })
	}
}

// attempt makes the error that ends a script a problem of the current stage.
func (l *lab) attempt(script func()) {
	var err error
	defer func() {
		if err != nil {
			l.say("  gave up: %v", err)
			l.record.addProblem("%v", err)
		}
	}()
	defer try.Catch(&err)
	script()
}

// start starts everything but Fencepost and the applications.
func (l *lab) start(ctx context.Context) {
	l.say("starting the servers")
	try.To(os.Mkdir(l.dir, 0o755))
	l.kubectl(ctx, "create", "namespace", l.namespace)
	l.startPrometheus(ctx)
	l.watchPods(ctx)
	l.givePassword("first-password")
	l.startServers(ctx)
	l.createSecrets(ctx)
}

// playStage also waits until the stage has had all its effects, so that they do not count for the next one.
func (l *lab) playStage(ctx context.Context, s stage) {
	began := time.Now()
	l.record.begin(s, began)
	s.run(l, ctx)
	l.awaitFleet(ctx)
	l.awaitServed(ctx)
	l.recordAlerts(ctx, began)
	l.say("%s", l.record.finish(time.Now()))
	for _, problem := range l.record.problemsOfCurrent() {
		l.say("  problem: %s", problem)
	}
}

func (l *lab) atClose(cleanup func() error) { l.cleanups = append(l.cleanups, cleanup) }

func (l *lab) say(format string, args ...any) {
	l.plan.say(l.out, "%-11s  %s", l.kind, fmt.Sprintf(format, args...))
}

// await ends the lab's run unless something becomes true in time.
func await(ctx context.Context, limit time.Duration, what string, isTrue func() bool) {
	if !becomesTrue(ctx, limit, isTrue) {
		try.To(fmt.Errorf("waited %v in vain until %s", limit, what))
	}
}

// becomesTrue ends the lab's run only if it is interrupted.
func becomesTrue(ctx context.Context, limit time.Duration, isTrue func() bool) bool {
	err := poll.Within(ctx, limit, 500*time.Millisecond, func() (bool, error) { return isTrue(), nil })
	try.To(context.Cause(ctx))
	return err == nil
}

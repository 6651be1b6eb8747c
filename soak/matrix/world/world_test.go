package world

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"go.uber.org/goleak"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	"fencepost/soak/writer"
)

// full is set for all kinds of events and for other versions of PostgreSQL: minutes.
var full = os.Getenv("FENCEPOST_WORLD_FULL") != ""

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// scene is a world under test.
type scene struct {
	*World
	t       *testing.T
	clients *writer.Group

	mu sync.Mutex // guards at
	at func(line string)
}

// setUp starts a world, with a few clients that write all the time, and checks at the end that nothing is left of it.
func setUp(t *testing.T, c Config) *scene {
	t.Helper()
	s := &scene{t: t}
	c.Progress = func(line string) {
		t.Log(line)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.at != nil {
			s.at(line)
		}
	}
	w, err := Start(t.Context(), c)
	try.Must(t, err)
	s.World = w
	t.Cleanup(func() {
		var pids []int
		for _, srv := range w.servers {
			pids = append(pids, srv.Node.Processes()...)
		}
		if len(pids) < 4*len(w.servers) {
			t.Errorf("only %d processes before the end", len(pids))
		}
		if err := w.Close(); err != nil {
			t.Error(err)
		}
		if left := pgcluster.Alive(pids); len(left) > 0 {
			t.Errorf("processes left: %v", left)
		}
		if _, err := os.Stat(w.cluster.Dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the cluster's folder: %v", err)
		}
	})
	return s
}

// leavesNoDescriptors counts those of the whole process, so it is for a test that has no other beside it.
func leavesNoDescriptors(t *testing.T) {
	before := descriptors(t)
	t.Cleanup(func() {
		// The runtime gives sockets up a moment after they were closed.
		if err := poll.Eventually(func() (bool, error) { return descriptors(t) <= before, nil }); err != nil {
			t.Errorf("%d descriptors, %d before", descriptors(t), before)
		}
	})
}

func descriptors(t *testing.T) int {
	t.Helper()
	names, err := filepath.Glob("/proc/self/fd/*")
	try.Must(t, err)
	return len(names)
}

// during has f called with each line of progress from now on.
func (s *scene) during(f func(line string)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at = f
}

// write lets n clients write until stop is called. Each writes through one relay until that fails, and then tries the next.
func (s *scene) write(n int) (stop func()) {
	s.t.Helper()
	try.Must(s.t, s.Primary().Node.Exec(s.t.Context(), "DROP TABLE IF EXISTS written", writer.Table))
	s.clients = new(writer.Group)
	for i := range n {
		next := i
		connect := func(ctx context.Context) (*pgx.Conn, error) {
			srv := s.servers[next%len(s.servers)]
			next++
			return pgx.Connect(ctx, "postgres://postgres@"+srv.RelayAddr+"/postgres?sslmode=disable")
		}
		s.clients.Start(writer.Client{Name: fmt.Sprint(i), Connect: connect, Transaction: writer.Insert,
			Pause: writer.Every(2 * time.Millisecond), Limit: time.Second, ReconnectsAfterError: true})
	}
	return s.clients.End
}

// lost are acknowledged writes that are not there, without those on one server.
func (s *scene) lost(except string) (lost []string, all int) {
	s.t.Helper()
	var there []string
	try.Must(s.t, s.Primary().Node.QueryRow(s.t.Context(), "SELECT coalesce(array_agg(who || '.' || n), '{}') FROM written", &there))
	slices.Sort(there)
	names := map[int]string{}
	for _, srv := range s.servers {
		names[srv.Node.Port] = srv.Name
	}
	acks := s.clients.Acks()
	for _, a := range acks {
		row := fmt.Sprintf("%s.%d", a.Who, a.N)
		if _, found := slices.BinarySearch(there, row); !found && names[a.Port] != except {
			lost = append(lost, row)
		}
	}
	return lost, len(acks)
}

// short are times as short as what is to be seen allows.
func short() Timing {
	return Timing{
		Detect: 200 * time.Millisecond, Demoted: 500 * time.Millisecond, Frozen: 1500 * time.Millisecond, Cut: 1500 * time.Millisecond,
		Believes: time.Second, ReadOnly: time.Second, Copy: time.Second, Dead: 300 * time.Millisecond,
		Slow: 2 * time.Second, SlowMin: 500 * time.Millisecond, SlowMax: time.Second,
	}
}

// play runs an event under load and checks what is true after each.
func (s *scene) play(kind string) Occurrence {
	s.t.Helper()
	timing := short()
	stop := s.write(4)
	poll.Await(s.t, "a client has written", func() bool { return len(s.clients.Acks()) > 0 })
	began := time.Now()
	before := s.observer.WritersAt(began)[0].Timeline
	o, err := EventNamed(kind, timing).Run(s.t.Context(), s.World)
	stop()
	if err != nil {
		s.t.Fatalf("%v\n%s", err, s.logs())
	}
	took := o.Ended.Sub(o.Began)
	s.t.Logf("%s took %.1f s, without a writer %v, polls a second %v", kind, took.Seconds(), gaps(s.observer, o), s.observer.Rate(o.Began, o.Ended))

	promoted := !slices.Contains([]string{KindRestart, KindSlow, KindPromoteCopy}, kind)
	if promoted != (o.Old != o.New) || o.New != s.Primary().Name || o.Name != kind {
		s.t.Errorf("%s: %s was the primary, %s is", o.Name, o.Old, o.New)
	}
	s.atEnd(o, before, promoted)
	if o.Lost.IsZero() != slices.Contains([]string{KindSlow, KindPromoteCopy}, kind) {
		s.t.Errorf("%s: the old primary was lost at %v", kind, o.Lost)
	}
	if !o.Lost.IsZero() {
		first, ok := s.observer.FirstWrite(o.New, o.Lost)
		if !ok || first.Acked.After(o.Ended) || first.Acked.Before(o.Lost) {
			s.t.Errorf("%s: first write on the new primary %v, %v", kind, first, ok)
		}
		if len(gaps(s.observer, o)) == 0 && kind != KindRestart && kind != KindSwitchover { // these may be faster than NoWriterLeast
			s.t.Errorf("%s: there always was a writer", kind)
		}
	}
	if lost, all := s.lost(o.Copy); s.config.Synchronous && len(lost) > 0 || all == 0 {
		s.t.Errorf("%s: of %d acknowledged writes %d were lost: %v", kind, all, len(lost), lost)
	}
	for server, rate := range s.observer.Rate(o.Began, o.Ended) {
		if rate < 20 {
			s.t.Logf("only %.0f polls a second of %s", rate, server)
		}
	}
	return o
}

func gaps(o *Observer, x Occurrence) (lengths []time.Duration) {
	for _, i := range o.NoWriterIntervals(x.Began, x.Ended) {
		lengths = append(lengths, i.Length().Round(time.Millisecond))
	}
	return lengths
}

// atEnd checks the roles and the timelines after an event, and the order of its steps.
func (s *scene) atEnd(o Occurrence, before uint32, promoted bool) {
	s.t.Helper()
	want := before
	if promoted {
		want++
	}
	for _, x := range s.observer.At(o.Ended) {
		if !x.Answers || x.InRecovery == (x.Server == o.New) || x.ReadOnly || x.Timeline != want {
			s.t.Errorf("%s: at the end %+v, want timeline %d", o.Name, x, want)
		}
	}
	at := o.Began
	for _, step := range append(o.Steps[:len(o.Steps):len(o.Steps)], Step{At: o.Ended}) {
		if step.At.Before(at) && step.What != "" {
			s.t.Errorf("%s: step %+v before %v", o.Name, step, at)
		}
		at = step.At
	}
	for _, srv := range s.servers {
		conn, err := pgx.Connect(s.t.Context(), "postgres://postgres@"+srv.RelayAddr+"/postgres?sslmode=disable")
		if err != nil {
			s.t.Errorf("%s: %s by its relay: %v", o.Name, srv.Name, err)
			continue
		}
		pgcluster.HangUp(conn)
	}
}

// pairs of servers that both took writes at some time.
func (s *scene) twoWriters(o Occurrence) bool {
	all := slices.DeleteFunc(s.observer.Samples(o.Began, o.Ended), func(x Sample) bool { return !x.Writable() })
	for i, a := range all {
		for _, b := range all[i+1:] {
			if a.Server != b.Server && !b.From.After(a.Until) && !a.From.After(b.Until) {
				return true
			}
		}
	}
	return false
}

func (s *scene) oneWriter(o Occurrence) {
	s.t.Helper()
	if s.twoWriters(o) {
		s.t.Errorf("%s: two writers at a time: %+v", o.Name, s.observer.Samples(o.Began, o.Ended))
	}
}

// saw returns the first sample of a server after a time that is as wanted.
func (s *scene) saw(server string, after time.Time, so func(Sample) bool) (Sample, bool) {
	for _, x := range s.observer.Samples(after, time.Time{}) {
		if x.Server == server && !x.From.Before(after) && so(x) {
			return x, true
		}
	}
	return Sample{}, false
}

func (o Occurrence) step(what string) time.Time {
	for _, s := range o.Steps {
		if s.What == what {
			return s.At
		}
	}
	return time.Time{}
}

// knock connects to a relay for a moment.
func knock(srv *Server) error {
	c, err := net.DialTimeout("tcp", srv.RelayAddr, 100*time.Millisecond)
	if err == nil {
		c.Close()
	}
	return err
}

// whenDone has a check made as soon as a step was done.
func (s *scene) whenDone(what string, check func()) (checked *bool) {
	checked = new(bool)
	s.during(func(line string) {
		if strings.HasSuffix(line, " "+what) && !*checked {
			*checked = true
			check()
		}
	})
	return checked
}

// holdAfter keeps the event at a step until the observer has seen what the step causes.
func (s *scene) holdAfter(step, what string, seen func(since time.Time) bool) {
	err := errors.New("the step did not happen")
	s.whenDone(step, func() {
		since := time.Now()
		err = poll.Eventually(func() (bool, error) { return seen(since), nil })
	})
	s.t.Cleanup(func() {
		if err != nil {
			s.t.Errorf("%s: not seen that %s: %v", step, what, err)
		}
	})
}

func (s *scene) refused(srv *Server) func() {
	return func() {
		c, err := net.DialTimeout("tcp", srv.RelayAddr, poll.Patience)
		if err == nil {
			c.Close()
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			s.t.Errorf("connect to the relay of a dead server: %v", err)
		}
	}
}

func (s *scene) logs() string {
	var b strings.Builder
	for _, srv := range s.servers {
		lines := strings.Split(srv.Node.Log(), "\n")
		fmt.Fprintf(&b, "%s:\n%s\n", srv.Name, strings.Join(lines[max(0, len(lines)-25):], "\n"))
	}
	return b.String()
}

package supervisor

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/actors/frontend/client"

	"github.com/rs/zerolog"
)

// slowWriter lets nothing through until it is opened.
type slowWriter struct {
	gate chan struct{}
	mu   sync.Mutex
	buf  bytes.Buffer
}

func (w *slowWriter) Write(b []byte) (int, error) {
	<-w.gate
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.buf.Write(b)
}

func TestLogQueueNeverBlocksAndKeepsOrder(t *testing.T) {
	w := &slowWriter{gate: make(chan struct{})}
	q := NewLogQueue(w)
	line := strings.Repeat("x", 1000)
	for i := range 3 * logMax / 1000 { // more than fits while the reader stands still
		fmt.Fprintf(q, "%d %s\n", i, line)
	}
	close(w.gate)
	q.Close()
	fmt.Fprintln(q, "late")
	got := strings.Split(strings.TrimSpace(w.buf.String()), "\n")
	for i, l := range got[:100] {
		if !strings.HasPrefix(l, fmt.Sprintf("%d ", i)) {
			t.Fatalf("line %d is %.20q", i, l)
		}
	}
	if !strings.Contains(w.buf.String(), "log lines dropped") {
		t.Error("dropped lines are not reported")
	}
	if strings.Contains(w.buf.String(), "late") {
		t.Error("a line was written after Close")
	}
}

func TestLogQueueWritesEverythingBeforeClose(t *testing.T) {
	var buf bytes.Buffer
	q := NewLogQueue(&buf)
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for j := range 500 {
				fmt.Fprintf(q, "%d/%d\n", i, j)
			}
		})
	}
	wg.Wait()
	q.Close()
	if n := strings.Count(buf.String(), "\n"); n != 4000 {
		t.Errorf("%d lines, want 4000", n)
	}
}

// disk takes its time for each write.
type disk struct {
	takes time.Duration
	bytes atomic.Int64
}

func (d *disk) Write(b []byte) (int, error) {
	<-time.After(d.takes)
	d.bytes.Add(int64(len(b)))
	return len(b), nil
}

// Of 1,000 lines in 100 s, a sound disk has each when Write returns. A slow one costs a hundredth of the time, a stalled one a single wait.
func TestPromptLogQueue(t *testing.T) {
	for takes, most := range map[time.Duration]time.Duration{time.Microsecond: time.Millisecond, 40 * time.Millisecond: 1100 * time.Millisecond, time.Hour: logWait} {
		synctest.Test(t, func(t *testing.T) {
			d, began := &disk{takes: takes}, time.Now()
			q := NewPromptLogQueue(d)
			defer q.Close()
			for i := range int64(1000) {
				if fmt.Fprintln(q); takes == time.Microsecond && d.bytes.Load() <= i {
					t.Fatalf("line %d is not written", i)
				}
				time.Sleep(100 * time.Millisecond)
			}
			if waited := time.Since(began) - 100*time.Second; waited > most {
				t.Errorf("writes of %s: waited %s", takes, waited)
			}
		})
	}
}

func TestOnlyRoutineLinesWaitLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		writes := make(lineLog, 1)
		q := NewLogQueue(writes)
		defer q.Close()
		log := zerolog.New(q)
		for _, c := range []struct {
			user, message string
			want          time.Duration
		}{
			{"u", client.LogMsgDisconnected, logRoutine},
			{"u", "stopped", logGather},
			{"u", client.LogMsgLoggedIn, logRoutine},
			{strings.Repeat("u", logBatch), client.LogMsgDisconnected, logGather},
		} {
			began := time.Now()
			log.Info().Msg(client.LogMsgLoggedIn)
			synctest.Wait()
			log.Info().Str("user", c.user).Msg(c.message)
			if n := strings.Count(<-writes, "\n"); n != 2 || time.Since(began) != c.want {
				t.Errorf("%s: %d lines after %v, want 2 after %v", c.message, n, time.Since(began), c.want)
			}
		}
	})
}

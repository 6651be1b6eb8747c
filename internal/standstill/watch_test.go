package standstill

import (
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// A machine that slept is noticed although Go's clock stood still.
func TestMachineSlept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slept atomic.Int64
		slept.Store(int64(10 * time.Second)) // before the start, not ours
		var gaps []Gap
		beats := 0
		w := Start(Options{Asleep: func() time.Duration { return time.Duration(slept.Load()) }, Noticed: func(g Gap) { gaps = append(gaps, Gap{g.Length.Round(time.Millisecond), g.Asleep}) },
			Beat: func(time.Time) { beats++ }})
		time.Sleep(10*Interval + 1000)
		synctest.Wait()
		if len(gaps) > 0 || beats != 10 {
			t.Fatalf("%d beats, gaps %v", beats, gaps)
		}
		slept.Add(int64(3 * time.Second))
		time.Sleep(3 * Interval)
		w.Stop()
		if want := []Gap{{3 * time.Second, 3 * time.Second}}; !slices.Equal(gaps, want) {
			t.Fatalf("gaps %v, not %v", gaps, want)
		}
		if n, length := w.Gaps(); n != 1 || length.Round(time.Millisecond) != 3*time.Second {
			t.Fatalf("counted %d, %v", n, length)
		}
		if beats != 12 {
			t.Fatalf("%d beats: the end of a gap is none", beats)
		}
	})
}

// A freeze is noticed also if it falls into a beat.
func TestFrozenWithinABeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		beats := 0
		w := Start(Options{Beat: func(time.Time) {
			if beats++; beats == 2 {
				time.Sleep(5 * time.Second)
			}
		}})
		time.Sleep(10*Interval + 1000)
		w.Stop()
		if n, length := w.Gaps(); n != 1 || length.Round(time.Millisecond) != 5*time.Second {
			t.Fatalf("noticed %d gaps, %v", n, length)
		}
	})
}

// A process frozen by SIGSTOP notices it at once when it goes on. The frozen one is this test, run again.
func TestFrozenProcess(t *testing.T) {
	if os.Getenv("STANDSTILL_FROZEN") != "" {
		frozen()
	}
	began := time.Now()
	c := exec.Command(os.Args[0], "-test.run=^TestFrozenProcess$")
	c.Env = append(os.Environ(), "STANDSTILL_FROZEN=1")
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	defer c.Process.Kill() //nolint:errcheck // it has ended if all is well
	line := make([]byte, 64)
	if _, err := out.Read(line); err != nil { // it beats
		t.Fatal(err)
	}
	if err := c.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	<-time.After(4 * time.Second)
	if err := c.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	n, err := out.Read(line)
	length, parseErr := time.ParseDuration(string(line[:n]))
	if err != nil || parseErr != nil || length < 2*time.Second || length > time.Since(began) {
		t.Fatalf("it noticed %q: %v", line[:n], err)
	}
}

// frozen says that it beats, and then how long it was frozen.
func frozen() {
	first := make(chan struct{}, 1)
	gaps := make(chan Gap, 16)
	Start(Options{Noticed: func(g Gap) { gaps <- g }, Beat: func(time.Time) {
		select {
		case first <- struct{}{}:
		default:
		}
	}})
	<-first
	os.Stdout.WriteString("beats")
	for g := range gaps {
		if g.Length >= 2*time.Second { // less is a machine that is busy
			os.Stdout.WriteString(g.Length.String())
			os.Exit(0)
		}
	}
}

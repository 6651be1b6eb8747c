package dropin

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	. "fencepost/test/e2e"
)

// process is a pooler whose log the test may be unable to read.
type process struct {
	*exec.Cmd
	ended chan struct{}
}

// launch starts a pooler with the given standard error. It does not wait for it to serve.
func launch(b *Bouncer, stderr *os.File) process {
	p := process{exec.Command(b.Program, "pgbouncer.ini"), make(chan struct{})}
	p.Dir, p.Stderr = b.Dir, stderr
	Must(b.T, p.Start())
	go func() {
		defer close(p.ended)
		_ = p.Wait() // ProcessState has the result.
	}()
	b.T.Cleanup(func() {
		_ = p.Process.Kill() // It may have ended.
		<-p.ended
	})
	return p
}

func (p process) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// awaitService waits until the pooler lets a client in.
func (p process) awaitService(b *Bouncer) {
	b.T.Helper()
	Await(b.T, "a client is served", func() bool {
		if p.hasEnded() {
			b.T.Fatalf("the process has ended: %s", p.ProcessState)
		}
		return b.With(func(*Raw) error { return nil }) == nil
	})
}

// exitStatus waits for the end of the process.
func (p process) exitStatus(t *testing.T) int {
	t.Helper()
	Await(t, "the process ends", p.hasEnded)
	return p.ProcessState.ExitCode()
}

// stalledPipe returns the writing end of a full pipe, whose reader stays and reads nothing.
func stalledPipe(t *testing.T) *os.File {
	r, w, err := os.Pipe()
	Must(t, err)
	t.Cleanup(func() { Should(t, errors.Join(r.Close(), w.Close())) })
	raw, err := w.SyscallConn()
	Must(t, err)
	Must(t, raw.Control(func(fd uintptr) {
		for err == nil {
			_, err = syscall.Write(int(fd), make([]byte, os.Getpagesize()))
		}
	}))
	Same(t, "the last write", err, error(syscall.EAGAIN))
	return w
}

func closedPipe(t *testing.T) *os.File {
	r, w, err := os.Pipe()
	Must(t, err)
	t.Cleanup(func() { Should(t, w.Close()) })
	Must(t, r.Close())
	return w
}

func fullDisk(t *testing.T) *os.File {
	f, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	Must(t, err)
	t.Cleanup(func() { Should(t, f.Close()) })
	return f
}

// Whatever happens to the log, clients are served, SIGHUP reloads and SIGTERM ends the process.
func TestTroubleWithTheLog(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
	for name, c := range map[string]struct {
		stderr  func(*testing.T) *os.File
		logfile string
	}{
		"closed pipe":               {closedPipe, ""},
		"closed pipe beside a file": {closedPipe, "$DIR/log"},
		"stalled reader":            {stalledPipe, ""},
		"stalled reader of logfile": {stalledPipe, "/dev/stderr"},
		"named pipe with no reader": {fullDisk, "$DIR/fifo"},
		"full disk":                 {fullDisk, "/dev/full"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ini := strings.Replace(PlainINI, "$DIR/log", c.logfile, 1)
			b := LayBouncer(t, l, ini)
			Must(t, syscall.Mkfifo(filepath.Join(b.Dir, "fifo"), 0o600))
			p := launch(b, c.stderr(t))
			p.awaitService(b)
			b.File("pgbouncer.ini", ini+"[databases]\nadded = $PG\n")
			Must(t, p.Process.Signal(syscall.SIGHUP))
			b.Place.Database = "added"
			p.awaitService(b)
			Must(t, p.Process.Signal(syscall.SIGTERM))
			Same(t, "exit status", p.exitStatus(t), 0)
		})
	}
}

func TestAFailedStartEndsThoughNobodyReadsTheError(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"pidfile = $DIR/missing/pid\n")
	Same(t, "exit status", launch(b, stalledPipe(t)).exitStatus(t), 1)
}

func TestALateReaderOfANamedPipeGetsTheLog(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI)
	path := filepath.Join(b.Dir, "log")
	Must(t, syscall.Mkfifo(path, 0o600))
	p := launch(b, fullDisk(t))
	p.awaitService(b)
	pipe, err := os.Open(path)
	Must(t, err)
	defer pipe.Close()
	Must(t, p.Process.Signal(syscall.SIGTERM))
	text, err := io.ReadAll(pipe)
	Must(t, err)
	Mentions(t, "the log", string(text), "process up", "stopped")
}

func TestTheLogfileGoesOnWhileStandardErrorStalls(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI)
	p := launch(b, stalledPipe(t))
	p.awaitService(b)
	Must(t, p.Process.Signal(syscall.SIGTERM))
	Same(t, "exit status", p.exitStatus(t), 0)
	Mentions(t, "the logfile", File(t, filepath.Join(b.Dir, "log")), "process up", "login attempt", "stopped")
}

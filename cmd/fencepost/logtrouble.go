package main

import (
	"bytes"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"fencepost/internal/guard"
	"fencepost/supervisor"
)

// The log's reader may end or stall at any time. That may cost log lines, but it must neither end the process nor keep it from ending.

// surviveBrokenPipes makes a write to a closed standard error fail, where it would end the process. It does not use signal.Ignore,
// because a password_command would inherit that.
func surviveBrokenPipes() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// logPatience is how long a reload or the end of the process waits for the log's destination.
const logPatience = 2 * time.Second

// waitForLog runs an operation on the log's destination, and waits for at most logPatience. After that the operation goes on alone,
// until the destination takes it or the process ends.
func waitForLog(operation func()) {
	done := make(chan struct{})
	guard.Go(guard.LogOnly, func() {
		defer close(done)
		operation()
	})
	select {
	case <-done:
	case <-time.After(logPatience):
	}
}

// impatientWriter writes within waitForLog.
type impatientWriter struct{ to io.Writer }

// Write always reports success, because there is nowhere to report a failure.
func (w impatientWriter) Write(p []byte) (int, error) {
	text := bytes.Clone(p)
	waitForLog(func() { _, _ = w.to.Write(text) })
	return len(p), nil
}

// logQueues has one queue for each destination of the log.
type logQueues []*supervisor.LogQueue

// Write always reports success, as each queue does.
func (all logQueues) Write(line []byte) (int, error) {
	for _, q := range all {
		_, _ = q.Write(line)
	}
	return len(line), nil
}

// close returns when every destination has taken its last lines.
func (all logQueues) close() {
	var closing guard.Group
	for _, q := range all {
		closing.Go(func() { q.Close() })
	}
	closing.Wait()
}

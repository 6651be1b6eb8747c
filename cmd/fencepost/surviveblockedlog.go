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

// The program that reads the log may exit or stall at any time. That may cost log lines, but it must neither kill this process nor keep it
// from exiting.

// surviveBrokenPipes makes a write to a closed standard error fail instead of killing the process. It does not use signal.Ignore, because a
// password_command would inherit the ignored signal.
func surviveBrokenPipes() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// logWaitTimeout is how long a reload or the end of the process waits for the log's destination.
const logWaitTimeout = 2 * time.Second

// runWithLogTimeout runs an operation on the log's destination, and waits for at most logWaitTimeout. After that the operation continues in
// the background, until it completes or the process exits.
func runWithLogTimeout(operation func()) {
	done := make(chan struct{})
	guard.Go(guard.LogOnly, func() {
		defer close(done)
		operation()
	})
	select {
	case <-done:
	case <-time.After(logWaitTimeout):
	}
}

// timeoutWriter is a writer whose Write blocks for at most logWaitTimeout.
type timeoutWriter struct{ to io.Writer }

// Write always reports success, because there is nowhere to report a failure.
func (w timeoutWriter) Write(p []byte) (int, error) {
	text := bytes.Clone(p)
	runWithLogTimeout(func() { _, _ = w.to.Write(text) })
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

// close closes all queues concurrently, and returns when every destination has received its last lines.
func (all logQueues) close() {
	var closing guard.Group
	for _, q := range all {
		closing.Go(func() { q.Close() })
	}
	closing.Wait()
}

package ask

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"fencepost/internal/pgerr"
)

// ErrInterrupted is the cause with which a command's context is cancelled when its client sends a cancel request.
var ErrInterrupted = errors.New("interrupted")

// loopTimeoutError lists the event loops that did not answer in time.
type loopTimeoutError struct{ loops []int }

func (s *loopTimeoutError) Error() string {
	words := make([]string, len(s.loops))
	for i, n := range s.loops {
		words[i] = fmt.Sprint(n)
	}
	return "no answer in time from event loop " + strings.Join(words, ", ")
}

// ShardTimeoutError is the error of a shard whose actor did not answer in time.
type ShardTimeoutError struct{ Name string }

func (s *ShardTimeoutError) Error() string {
	return "no answer in time from the part of Fencepost that tracks shard " + s.Name
}

var errFleetTimeout = pgerr.ConsoleError("no answer in time from the part of Fencepost that tracks the fleet")

// ToClientError converts err into the error that a console client receives.
func ToClientError(err error) *pgerr.Error {
	var quiet *loopTimeoutError
	var shard *ShardTimeoutError
	switch {
	case errors.As(err, &quiet):
		return pgerr.ConsoleError(quiet.Error()).WithHint("The event loop is stuck or overloaded: see SHOW LOOPS and the log. It carries the command out when it responds again.")
	case errors.As(err, &shard):
		return pgerr.ConsoleError(shard.Error()).WithHint("See the log. The shard carries the command out when it responds again.")
	case errors.Is(err, ErrInterrupted):
		return pgerr.Canceled()
	case errors.Is(err, context.Canceled):
		return pgerr.Shutdown()
	case errors.Is(err, context.DeadlineExceeded):
		return pgerr.ConsoleError("the command did not finish in time")
	}
	return pgerr.As(err)
}

// ErrorAsOneLine joins an error's message and detail into one line, the form in which a member reports an error to other members.
func ErrorAsOneLine(e *pgerr.Error) string {
	if e.Detail == "" {
		return e.Message
	}
	return e.Message + ": " + strings.ReplaceAll(e.Detail, "\n", "; ")
}

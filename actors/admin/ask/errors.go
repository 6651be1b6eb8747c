package ask

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"fencepost/internal/pgerr"
)

// ErrInterrupted ends the context of a command whose client has sent a cancel request.
var ErrInterrupted = errors.New("interrupted")

// silent is the error of loops that did not answer in time.
type silent struct{ loops []int }

func (s *silent) Error() string {
	words := make([]string, len(s.loops))
	for i, n := range s.loops {
		words[i] = fmt.Sprint(n)
	}
	return "no answer in time from event loop " + strings.Join(words, ", ")
}

// SilentShard is the error of a shard whose actor did not answer in time.
type SilentShard struct{ Name string }

func (s *SilentShard) Error() string {
	return "no answer in time from the part of Fencepost that tracks shard " + s.Name
}

var errSilentFleet = pgerr.ConsoleError("no answer in time from the part of Fencepost that tracks the fleet")

// AsError is what a client is told of err.
func AsError(err error) *pgerr.Error {
	var quiet *silent
	var shard *SilentShard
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

// InOneLine is an error as the rows of other members have it.
func InOneLine(e *pgerr.Error) string {
	if e.Detail == "" {
		return e.Message
	}
	return e.Message + ": " + strings.ReplaceAll(e.Detail, "\n", "; ")
}

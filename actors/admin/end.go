package admin

import (
	"context"
	"strings"

	"fencepost/internal/pgerr"
)

// drain is DRAIN: the end of this process as SIGTERM's drain, without a wait for it. There is none of the whole fleet:
// nobody would be left to serve.
func drain(x *execution, s statement) error {
	switch args := s.args(); {
	case len(args) == 1 && args[0].isKeyword("fleet"):
		return pgerr.ConsoleError("DRAIN applies to one member at a time").WithHint("DRAIN one member, replace it, and go on with the next.")
	case len(args) > 0:
		return pgerr.ConsoleSyntax(s.text)
	}
	x.ops.Shutdown(ShutdownWaitForServers)
	return x.sendCommandComplete("DRAIN")
}

func shutdown(x *execution, s statement) error {
	arg, err := s.argument()
	if err != nil {
		return err
	}
	switch strings.ToUpper(arg) {
	case "":
		if len(s.args()) > 0 { // A script's empty variable must not turn a graceful shutdown into an immediate one.
			return pgerr.ConsoleSyntax(s.text)
		}
		x.ops.Shutdown(ShutdownImmediate)
		// No answer before the end, as in PgBouncer: a client that waits for one waits until the process is gone.
		<-x.ctx.Done()
		return context.Cause(x.ctx)
	case "WAIT_FOR_SERVERS":
		x.ops.Shutdown(ShutdownWaitForServers)
	case "WAIT_FOR_CLIENTS":
		x.ops.Shutdown(ShutdownWaitForClients)
	default:
		return pgerr.ConsoleSyntax(s.text)
	}
	return x.sendCommandComplete("SHUTDOWN")
}

// RefusesResume reports whether the process imitates a stopping PgBouncer in that. Any other must resume, because it may go on serving
// for minutes.
func RefusesResume(ops ProcessControl) bool {
	settings := &ops.Config().Fencepost
	return ops.Draining() && settings.LikePgBouncer && settings.DrainLinger == 0
}

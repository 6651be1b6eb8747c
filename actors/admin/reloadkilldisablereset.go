package admin

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
)

func reload(x *execution, s statement) error {
	if len(s.args()) > 0 {
		return pgerr.ConsoleSyntax(s.text)
	}
	result := make(chan error, 1)
	guard.Go(func(p *guard.Panic) { result <- p }, func() { result <- x.ops.Reload() })
	ctx, cancel := x.withAskTimeout()
	defer cancel()
	select {
	case err := <-result:
		if _, isInternal := errors.AsType[*guard.Panic](err); isInternal {
			return pgerr.ReloadFailed(err.Error()).WithHint("This is an internal error. Run RELOAD again.")
		}
		if err != nil {
			return pgerr.ReloadFailed(err.Error())
		}
		settings := x.ops.Config()
		for _, warning := range settings.ReloadWarnings() {
			x.notice(warning)
		}
		if keys := settings.NeedRestart; len(keys) > 0 {
			x.notice("these changes need a restart: " + strings.Join(keys, ", "))
		}
		return x.completeUnlessFailed("RELOAD", x.orderCommand().ReloadPeers())
	case <-ctx.Done():
		return pgerr.ConsoleError("RELOAD has not finished yet").WithHint("It continues; the log will have its result.")
	}
}

func killClient(x *execution, s statement) error {
	arg, perr := s.argument()
	if perr != nil {
		return perr
	}
	id, err := strconv.ParseUint(arg, 10, 64)
	if err != nil {
		return pgerr.ConsoleError("invalid client pointer supplied")
	}
	notFound := pgerr.ConsoleError("client not found")
	if id == 0 { // No client has this ID, and in a Kill it means all clients.
		return notFound
	}
	ctx, cancel := x.withAskTimeout()
	defer cancel()
	found, err := ask.ActorOnEachLoop(ctx, x.ops.System(), x.ops.Sessions(), func(r chan<- bool) any { return &frontend.Kill{ID: id, Reply: r} })
	switch {
	case slices.Contains(found, true):
		return x.sendCommandComplete("KILL_CLIENT")
	case err != nil:
		return err
	}
	return notFound
}

// disableOrEnable runs DISABLE and ENABLE, which decide whether a database accepts new clients.
func disableOrEnable(x *execution, s statement) error {
	db, err := x.database(s, s.verb())
	switch {
	case err != nil:
		return err
	case db == "":
		return pgerr.ConsoleError("a database is required")
	case s.verb() == "disable":
		x.c.disabledDatabases.Store(db, true)
	default:
		x.c.disabledDatabases.Delete(db)
	}
	return x.sendCommandComplete(strings.ToUpper(s.verb()))
}

// reset runs RESET QUERIES [FLEET]. Any other RESET is assumed to come from a driver. It succeeds without effect, because the console has
// no session state.
func reset(x *execution, s statement) error {
	if len(s.args()) == 0 || !s.args()[0].isKeyword("queries") {
		return x.sendCommandComplete("RESET")
	}
	sc, err := parseScope(s, false)
	switch {
	case err != nil:
		return err
	case !x.cmd.IsAdmin:
		return pgerr.ConsoleDenied()
	}
	x.logCommand(s.text)
	ctx, cancel := context.WithTimeout(x.ctx, sc.Timeout())
	defer cancel()
	gaps, err := introspect.ResetQueryStats(ctx, x.ops, sc)
	for _, gap := range gaps {
		x.notice(gap)
	}
	return x.completeUnlessFailed("RESET", err)
}

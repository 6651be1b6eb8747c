package admin

import (
	"fencepost/actors/admin/orders"
	"fencepost/internal/pgerr"
)

// This file reads the arguments of the commands that package orders carries out.

func (x *execution) command() *orders.Command { return x.c.orders.Command(x.ctx, x, x.order) }

// finish ends a statement with its tag, unless it has failed.
func (x *execution) finish(tag string, err error) error {
	if err != nil {
		return err
	}
	return x.done(tag)
}

func pauseCommand(x *execution, s statement) error {
	db, err := x.database(s, "pause")
	if err != nil {
		return err
	}
	return x.finish("PAUSE", x.command().Pause(db, s.isForced))
}

func resume(x *execution, s statement) error {
	db, err := x.database(s, "resume")
	if err != nil {
		return err
	}
	if db == "" && x.c.orders.EndSuspension() {
		return x.done("RESUME")
	}
	if db == "" && RefusesResume(x.ops) {
		return pgerr.ConsoleError("pooler is shutting down")
	}
	return x.finish("RESUME", x.command().Resume(db))
}

func reconnect(x *execution, s statement) error {
	db, err := x.database(s, "reconnect")
	if err != nil {
		return err
	}
	return x.finish("RECONNECT", x.command().Reconnect(db))
}

func waitClose(x *execution, s statement) error {
	db, err := x.database(s, "wait in")
	if err != nil {
		return err
	}
	return x.finish("WAIT_CLOSE", x.command().WaitClose(db))
}

func killAll(x *execution, s statement) error {
	db, err := x.database(s, "kill")
	if err != nil {
		return err
	}
	if err := x.command().Kill(db); err != nil {
		return err
	}
	if x.c.Killed != nil {
		x.c.Killed(db)
	}
	return x.done("KILL")
}

func suspend(x *execution, s statement) error {
	if len(s.args()) > 0 {
		return pgerr.ConsoleSyntax(s.text)
	}
	return x.finish("SUSPEND", x.command().Suspend())
}

func forget(x *execution, s statement) error {
	name, perr := s.argument()
	if perr != nil {
		return perr
	}
	ref, err := x.shard(s, name)
	if err != nil {
		return err
	}
	return x.finish("FORGET", x.command().Forget(ref))
}

func checkpoint(x *execution, s statement) error {
	name, syntax := s.argument()
	if syntax != nil {
		return syntax
	}
	ref, err := x.shard(s, name)
	if err != nil {
		return err
	}
	return x.finish("CHECKPOINT", x.command().Checkpoint(ref))
}

func dismiss(x *execution, s statement) error {
	name, err := s.argument()
	if err != nil || name == "" {
		return pgerr.ConsoleSyntax(s.text)
	}
	return x.finish("DISMISS", x.command().Dismiss(name))
}

func accept(x *execution, s statement) error {
	name, host, err := acceptArguments(s)
	if err != nil {
		return err
	}
	ref, err := x.shard(s, name)
	if err != nil {
		return err
	}
	return x.finish("ACCEPT", x.command().Accept(ref, host))
}

// acceptArguments reads the shard and the optional host. A last word FLEET is allowed, as with FORGET, and changes nothing.
func acceptArguments(s statement) (name, host string, err error) {
	args := s.args()
	if len(args) > 1 && args[len(args)-1].is("fleet") {
		args = args[:len(args)-1]
	}
	switch {
	case len(args) == 0:
		return "", "", nil
	case len(args) == 1 && args[0].name():
		return args[0].text, "", nil
	case len(args) == 2 && args[0].name() && args[1].name() && args[1].text != "":
		return args[0].text, args[1].text, nil
	}
	return "", "", pgerr.ConsoleSyntax(s.text).WithHint("Write ACCEPT shard, or ACCEPT shard 'host:port' with the quotes.")
}

package admin

import (
	"fencepost/actors/admin/orders"
	"fencepost/internal/pgerr"
)

// This file reads the arguments of the commands that package orders carries out.

func (x *execution) orderCommand() *orders.Command {
	return x.c.orders.NewCommand(x.ctx, x, x.fleetOrderID)
}

// completeUnlessFailed returns err if it is not nil. Otherwise it ends the statement with CommandComplete and the given tag.
func (x *execution) completeUnlessFailed(tag string, err error) error {
	if err != nil {
		return err
	}
	return x.sendCommandComplete(tag)
}

func pauseCommand(x *execution, s statement) error {
	db, err := x.database(s, "pause")
	if err != nil {
		return err
	}
	return x.completeUnlessFailed("PAUSE", x.orderCommand().Pause(db, s.isForced))
}

func resume(x *execution, s statement) error {
	db, err := x.database(s, "resume")
	if err != nil {
		return err
	}
	if db == "" && x.c.orders.EndSuspension() {
		return x.sendCommandComplete("RESUME")
	}
	if db == "" && RefusesResume(x.ops) && !x.orderCommand().SharesPort() { // A pause of the whole port must not outlast this process.
		return pgerr.ConsoleError("pooler is shutting down")
	}
	return x.completeUnlessFailed("RESUME", x.orderCommand().Resume(db))
}

func reconnect(x *execution, s statement) error {
	db, err := x.database(s, "reconnect")
	if err != nil {
		return err
	}
	return x.completeUnlessFailed("RECONNECT", x.orderCommand().ReconnectServers(db))
}

func waitClose(x *execution, s statement) error {
	db, err := x.database(s, "wait in")
	if err != nil {
		return err
	}
	return x.completeUnlessFailed("WAIT_CLOSE", x.orderCommand().WaitClose(db))
}

func killAll(x *execution, s statement) error {
	db, err := x.database(s, "kill")
	if err != nil {
		return err
	}
	if err := x.orderCommand().Kill(db); err != nil {
		return err
	}
	if x.c.OnKill != nil {
		x.c.OnKill(db)
	}
	return x.sendCommandComplete("KILL")
}

func suspend(x *execution, s statement) error {
	if len(s.args()) > 0 {
		return pgerr.ConsoleSyntax(s.text)
	}
	return x.completeUnlessFailed("SUSPEND", x.orderCommand().Suspend())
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
	return x.completeUnlessFailed("FORGET", x.orderCommand().ForgetShardHistory(ref))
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
	return x.completeUnlessFailed("CHECKPOINT", x.orderCommand().Checkpoint(ref))
}

func dismiss(x *execution, s statement) error {
	name, err := s.argument()
	if err != nil || name == "" {
		return pgerr.ConsoleSyntax(s.text)
	}
	return x.completeUnlessFailed("DISMISS", x.orderCommand().DismissMember(name))
}

func accept(x *execution, s statement) error {
	name, host, err := parseAcceptArguments(s)
	if err != nil {
		return err
	}
	ref, err := x.shard(s, name)
	if err != nil {
		return err
	}
	return x.completeUnlessFailed("ACCEPT", x.orderCommand().AcceptPrimary(ref, host))
}

// parseAcceptArguments reads the shard and the host of ACCEPT, and returns "" for each that is omitted. The word FLEET may follow them, as
// with FORGET, but here it changes nothing.
func parseAcceptArguments(s statement) (name, host string, err error) {
	args := s.args()
	if len(args) > 1 && args[len(args)-1].isKeyword("fleet") {
		args = args[:len(args)-1]
	}
	switch {
	case len(args) == 0:
		return "", "", nil
	case len(args) == 1 && args[0].isName():
		return args[0].text, "", nil
	case len(args) == 2 && args[0].isName() && args[1].isName() && args[1].text != "":
		return args[0].text, args[1].text, nil
	}
	return "", "", pgerr.ConsoleSyntax(s.text).WithHint("Write ACCEPT shard, or ACCEPT shard 'host:port' with the quotes.")
}

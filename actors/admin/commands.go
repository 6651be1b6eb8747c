package admin

import (
	"slices"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/internal/config"
	"fencepost/internal/pgerr"
)

// command is a verb of the console.
type command struct {
	admin bool // needs more than stats_users have
	fleet bool // FLEET behind it gives it to every member
	force bool // it takes WITH FORCE
	run   func(x *execution, s statement) error
}

// commands by verb, in lower case.
var commands = map[string]command{
	"show":        {run: showCommand},
	"select":      {run: selectAlias},
	"set":         {run: set},
	"reset":       {run: reset},
	"reload":      {admin: true, fleet: true, run: reload},
	"pause":       {admin: true, fleet: true, force: true, run: pauseCommand},
	"resume":      {admin: true, fleet: true, run: resume},
	"reconnect":   {admin: true, fleet: true, run: reconnect},
	"wait_close":  {admin: true, run: waitClose},
	"kill_client": {admin: true, run: killClient},
	"shutdown":    {admin: true, run: shutdown},
	"drain":       {admin: true, run: drain},
	"forget":      {admin: true, fleet: true, run: forget},
	"accept":      {admin: true, run: accept},
	"acknowledge": {admin: true, run: acknowledge},
	"dismiss":     {admin: true, run: dismiss},
	"checkpoint":  {admin: true, run: checkpoint},
	"switchover":  {admin: true, force: true, run: switchover},

	"reconnect_clients": {admin: true, fleet: true, run: reconnectClients},

	"disable": {admin: true, run: disableOrEnable},
	"enable":  {admin: true, run: disableOrEnable},
	"kill":    {admin: true, run: killAll},
	"suspend": {admin: true, run: suspend},

	// What drivers send on their own: the console has no transactions and no session state, so there is nothing to do.
	"begin":      {run: nothing("BEGIN")},
	"start":      {run: nothing("START TRANSACTION")},
	"commit":     {run: nothing("COMMIT")},
	"end":        {run: nothing("COMMIT")},
	"rollback":   {run: nothing("ROLLBACK")},
	"abort":      {run: nothing("ROLLBACK")},
	"discard":    {run: nothing("DISCARD ALL")},
	"deallocate": {run: nothing("DEALLOCATE")},
	"unlisten":   {run: nothing("UNLISTEN")},
	"close":      {run: nothing("CLOSE CURSOR ALL")},
}

// verb is the first word in lower case, "" if the statement begins with something else.
func (s statement) verb() string {
	if s.tokens[0].kind != 'w' {
		return ""
	}
	return strings.ToLower(s.tokens[0].text)
}

// args are the tokens behind the verb.
func (s statement) args() []token { return s.tokens[1:] }

// cutForce takes WITH FORCE out of a statement. FORCE alone would be the name of a database.
func (s statement) cutForce() statement {
	for i := 1; i+1 < len(s.tokens); i++ {
		if s.tokens[i].isKeyword("with") && s.tokens[i+1].isKeyword("force") {
			return statement{text: s.text, tokens: slices.Concat(s.tokens[:i], s.tokens[i+2:]), isForced: true}
		}
	}
	return s
}

// argument is the only argument, "" if there is none.
func (s statement) argument() (string, *pgerr.Error) {
	switch args := s.args(); {
	case len(args) == 0:
		return "", nil
	case len(args) == 1 && args[0].isName():
		return args[0].text, nil
	}
	return "", pgerr.ConsoleSyntax(s.text)
}

func nothing(tag string) func(*execution, statement) error {
	return func(x *execution, _ statement) error { return x.sendCommandComplete(tag) }
}

// database is the database a verb is for, "" for all of them.
func (x *execution) database(s statement, doing string) (string, error) {
	name, err := s.argument()
	switch {
	case err != nil:
		return "", err
	case name == "":
		if len(s.args()) > 0 { // a quoted nothing is not everything
			return "", pgerr.ConsoleError("no such database: ")
		}
		return "", nil
	case config.IsConsole(name):
		return "", pgerr.ConsoleError("cannot " + doing + " admin db: " + name)
	}
	if _, ok := x.ops.Config().Database(name); !ok && !x.c.orders.HasOwnPause(name) {
		return "", pgerr.ConsoleError("no such database: " + name)
	}
	return name, nil
}

// shard finds the shard that a command names.
func (x *execution) shard(s statement, name string) (ask.ShardRef, error) {
	if ref, ok := ask.FindShard(x.ops, name); ok {
		return ref, nil
	}
	var names []string
	for _, r := range x.ops.Shards() {
		names = append(names, r.Name)
	}
	err := pgerr.ConsoleError("no such shard: " + name)
	if len(s.args()) == 0 {
		err = pgerr.ConsoleError(strings.ToUpper(s.verb()) + " needs the name of a shard")
	}
	return ask.ShardRef{}, err.WithHint("The shards are: " + strings.Join(names, ", "))
}

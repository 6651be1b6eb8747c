package admin

import (
	"context"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/show"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

func showCommand(x *execution, s statement) error {
	if t := parameter(s.args()); t != nil {
		x.out = t.Encode(x.out, "SHOW")
		return nil
	}
	args := s.args()
	if len(args) == 0 || args[0].kind != 'w' {
		return pgerr.ConsoleSyntax(s.text)
	}
	name := strings.ToLower(args[0].text)
	if name == "help" && len(args) == 1 {
		x.out = wire.AppendNotice(x.out, &pgerr.Error{Code: pgerr.SuccessfulCompletion, Message: "Console usage", Detail: helpText})
		return x.sendCommandComplete("SHOW")
	}
	build, ok := show.TableBuilders[name]
	limit := ask.LocalTimeout
	switch scoped := show.ScopedTableBuilders[name]; {
	case scoped != nil:
		sc, err := parseScope(s, name == "queries")
		if err != nil {
			return err
		}
		build = func(r *show.Request) (*show.Table, error) { return scoped(r, sc) }
		limit = sc.Timeout()
	case !ok || len(args) > 1:
		return pgerr.ConsoleSyntax(s.text)
	case build == nil:
		return pgerr.FeatureNotSupported("SHOW " + strings.ToUpper(name) + " is not available")
	}
	ctx, cancel := context.WithTimeout(x.ctx, limit)
	defer cancel()
	t, err := build(x.showRequest(ctx))
	if x.ctx.Err() != nil { // The command was cancelled, so the table may lack some actors' answers.
		return context.Cause(x.ctx)
	}
	if err != nil {
		return err
	}
	x.out = t.Encode(x.out, "SHOW")
	return nil
}

func (x *execution) showRequest(ctx context.Context) *show.Request {
	return &show.Request{Context: ctx, Application: x.cmd.Application, SendNotice: x.notice,
		Process: x.ops, Orders: x.c.orders, StatsHistory: &x.c.stats, DisabledDatabases: x.c.disabledDatabases}
}

const helpText = `
	SHOW HELP|CONFIG|DATABASES|POOLS|CLIENTS|SERVERS|USERS|VERSION
	SHOW PEERS|PEER_POOLS
	SHOW LISTS|STATE|LOOPS
	SHOW SOCKETS|ACTIVE_SOCKETS|MEM
	SHOW HOLDERS [FLEET]
	SHOW WAITERS
	SHOW QUERIES [BY APPLICATION] [FLEET]
	SHOW CHANNELS|CATALOG|READS
	SHOW TOKENS
	SHOW SHARDS|REPLICATION|ELECTIONS|FAILOVERS|FINDINGS|EXPLANATIONS|SOURCES
	SHOW FLEET|EVIDENCE
	SHOW DNS_HOSTS|DNS_ZONES
	SHOW STATS|STATS_TOTALS|STATS_AVERAGES|TOTALS|LATENCY
	RESET QUERIES [FLEET]
	RELOAD [FLEET]
	PAUSE [<db>] [FLEET [WITHOUT <member>, ...]] [WITH FORCE]
	RESUME [<db>] [FLEET]
	RECONNECT [<db>] [FLEET]
	RECONNECT_CLIENTS <db> [<seconds>] [FLEET]
	WAIT_CLOSE [<db>]
	SUSPEND
	KILL [<db>]
	KILL_CLIENT <client_id>
	DISABLE|ENABLE <db>
	SET <key> = <value>
	FORGET <shard> [FLEET]
	ACCEPT <shard> ['<host:port>']
	ACKNOWLEDGE <shard> '<WAL position>'
	CHECKPOINT <shard>
	SWITCHOVER <shard> [<seconds>] [WITHOUT <member>, ...] [WITH FORCE]
	DISMISS <member>
	DRAIN
	SHUTDOWN
	SHUTDOWN WAIT_FOR_SERVERS|WAIT_FOR_CLIENTS`

// parseScope reads [BY APPLICATION] [FLEET], in any order, after the statement's first argument. BY APPLICATION is a syntax error unless
// mayGroup is set.
func parseScope(s statement, mayGroup bool) (sc introspect.ReportScope, err error) {
	for args := s.args()[1:]; len(args) > 0; args = args[1:] {
		switch {
		case args[0].isKeyword("fleet") && !sc.Fleet:
			sc.Fleet = true
		case mayGroup && !sc.ByApplication && len(args) > 1 && args[0].isKeyword("by") && (args[1].isKeyword("application") || args[1].isKeyword("application_name")):
			sc.ByApplication, args = true, args[1:]
		default:
			return sc, pgerr.ConsoleSyntax(s.text)
		}
	}
	return sc, nil
}

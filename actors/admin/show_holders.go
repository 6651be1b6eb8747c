package admin

import (
	"fmt"
	"time"

	"fencepost/internal/pgerr"
)

// scope reads [BY APPLICATION] [FLEET], in any order.
func scope(s statement, mayGroup bool) (sc Scope, err error) {
	for args := s.args()[1:]; len(args) > 0; args = args[1:] {
		switch {
		case args[0].is("fleet") && !sc.Fleet:
			sc.Fleet = true
		case mayGroup && !sc.ByApplication && len(args) > 1 && args[0].is("by") && (args[1].is("application") || args[1].is("application_name")):
			sc.ByApplication, args = true, args[1:]
		default:
			return sc, pgerr.ConsoleSyntax(s.text)
		}
	}
	return sc, nil
}

// millis writes a duration for a numeric column.
func millis(d time.Duration) string { return fmt.Sprintf("%.3f", float64(d)/float64(time.Millisecond)) }

// showHolders is SHOW HOLDERS, which PgBouncer has not: the server connections in use.
func showHolders(x *execution, sc Scope) (*table, error) {
	ctx, cancel := x.limitedFor(sc)
	defer cancel()
	all, gaps, err := Holders(ctx, x.ops, sc)
	t := &table{columns: "ssssissqqqqssqs", names: []string{"database", "user", "application_name", "addr", "port", "state", "since", "held_ms", "xact_ms",
		"state_ms", "server_pid", "host", "pinned", "client_id", "query"}}
	if sc.Fleet {
		t.columns, t.names = t.columns+"s", append(t.names, "member")
	}
	t.columns += "qiss"
	t.names = append(t.names, "blocked_by", "blocks", "origin", "end_with")
	now, listenPort := time.Now(), x.ops.Config().Fencepost.ListenPort
	for i := range all {
		h := &all[i]
		row := map[string]any{"database": h.Pool.Database, "user": h.User, "application_name": h.Application,
			"state": string(h.State), "server_pid": uint64(h.ServerPID), "host": h.Host, "pinned": orNull(h.Pins), "client_id": orNone(h.Client),
			"query": orNull(h.Query), "member": orNull(h.Member), "blocks": h.Blocks, "origin": orNull(h.Origin), "end_with": orNull(h.EndWith)}
		if h.Client != 0 || h.Remote.IsValid() {
			row["addr"], row["port"] = address(h.Remote, listenPort)
		}
		if h.State != stateUnknown {
			row["since"] = timestamp(now.Add(-h.Held))
			row["held_ms"] = h.Held.Milliseconds()
			row["state_ms"] = h.InState.Milliseconds()
		}
		if h.InTransaction > 0 {
			row["xact_ms"] = h.InTransaction.Milliseconds()
		}
		if h.BlockedBy != nil {
			row["blocked_by"] = *h.BlockedBy
		}
		t.blank(row)
	}
	x.notices(gaps)
	return t, err
}

// showQueries is SHOW QUERIES, which PgBouncer has not: the statements by shape.
func showQueries(x *execution, sc Scope) (*table, error) {
	ctx, cancel := x.limitedFor(sc)
	defer cancel()
	all, gaps, err := Queries(ctx, x.ops, sc)
	t := &table{columns: "sssqqNNNNss", names: []string{"database", "user", "application_name", "calls", "errors", "wait_ms", "server_ms",
		"idle_in_transaction_ms", "share_percent", "query_id", "query"}}
	if !sc.ByApplication {
		t.columns, t.names = t.columns[1:], append(t.names[:2], t.names[3:]...)
	}
	for i := range all {
		r := &all[i]
		row := []any{r.Database, r.User}
		if sc.ByApplication {
			row = append(row, r.Application)
		}
		t.row(append(row, r.Calls, r.Errors, millis(r.Waited), millis(r.Server), millis(r.Idle), fmt.Sprintf("%.1f", 100*r.Share), QueryID(r.ID), r.Query)...)
	}
	if !x.ops.Config().Fencepost.TrackQueries {
		gaps = append(gaps, "track_queries is off: this process counts no statements")
	}
	x.notices(gaps)
	return t, err
}

// QueryID writes the id of a shape as the console and the metrics have it.
func QueryID(id uint64) string { return fmt.Sprintf("%016x", id) }

func (x *execution) notices(texts []string) {
	for _, text := range texts {
		x.notice(text)
	}
}

// reset is RESET QUERIES [FLEET]. Any other RESET is a driver's, and the console has no session state.
func reset(x *execution, s statement) error {
	if len(s.args()) == 0 || !s.args()[0].is("queries") {
		return x.done("RESET")
	}
	sc, err := scope(s, false)
	switch {
	case err != nil:
		return err
	case !x.cmd.Admin:
		return pgerr.ConsoleDenied()
	}
	x.logCommand(s.text)
	ctx, cancel := x.limitedFor(sc)
	defer cancel()
	var gaps []string
	if sc.Fleet && x.ops.Fleet() != nil {
		gaps, err = fromMembers(ctx, x.ops, func(string, struct{}) {}, resetVerb)
	} else {
		err = resetShapes(ctx, x.ops)
	}
	if x.notices(gaps); err != nil {
		return err
	}
	return x.done("RESET")
}

package show

import (
	"fmt"
	"time"

	"fencepost/actors/admin/survey"
)

// millis writes a duration for a numeric column.
func millis(d time.Duration) string { return fmt.Sprintf("%.3f", float64(d)/float64(time.Millisecond)) }

// showHolders is SHOW HOLDERS, which PgBouncer has not: the server connections in use.
func showHolders(x *Request, sc survey.Scope) (*Table, error) {
	all, gaps, err := survey.Holders(x.Context, x.Process, sc)
	t := &Table{Columns: "ssssissqqqqssqs", Names: []string{"database", "user", "application_name", "addr", "port", "state", "since", "held_ms", "xact_ms",
		"state_ms", "server_pid", "host", "pinned", "client_id", "query"}}
	if sc.Fleet {
		t.Columns, t.Names = t.Columns+"s", append(t.Names, "member")
	}
	t.Columns += "qiss"
	t.Names = append(t.Names, "blocked_by", "blocks", "origin", "end_with")
	now, listenPort := time.Now(), x.Process.Config().Fencepost.ListenPort
	for i := range all {
		h := &all[i]
		row := map[string]any{"database": h.Pool.Database, "user": h.User, "application_name": h.Application,
			"state": string(h.State), "server_pid": uint64(h.ServerPID), "host": h.Host, "pinned": OrNull(h.Pins), "client_id": OrNone(h.Client),
			"query": OrNull(h.Query), "member": OrNull(h.Member), "blocks": h.Blocks, "origin": OrNull(h.Origin), "end_with": OrNull(h.EndWith)}
		if h.Client != 0 || h.Remote.IsValid() {
			row["addr"], row["port"] = address(h.Remote, listenPort)
		}
		if h.State != survey.StateUnknown {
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
func showQueries(x *Request, sc survey.Scope) (*Table, error) {
	all, gaps, err := survey.Queries(x.Context, x.Process, sc)
	t := &Table{Columns: "sssqqNNNNss", Names: []string{"database", "user", "application_name", "calls", "errors", "wait_ms", "server_ms",
		"idle_in_transaction_ms", "share_percent", "query_id", "query"}}
	if !sc.ByApplication {
		t.Columns, t.Names = t.Columns[1:], append(t.Names[:2], t.Names[3:]...)
	}
	for i := range all {
		r := &all[i]
		row := []any{r.Database, r.User}
		if sc.ByApplication {
			row = append(row, r.Application)
		}
		t.Add(append(row, r.Calls, r.Errors, millis(r.Waited), millis(r.Server), millis(r.Idle), fmt.Sprintf("%.1f", 100*r.Share), QueryID(r.ID), r.Query)...)
	}
	if !x.Process.Config().Fencepost.TrackQueries {
		gaps = append(gaps, "track_queries is off: this process counts no statements")
	}
	x.notices(gaps)
	return t, err
}

// QueryID writes the id of a shape as the console and the metrics have it.
func QueryID(id uint64) string { return fmt.Sprintf("%016x", id) }

func (x *Request) notices(texts []string) {
	for _, text := range texts {
		x.Notice(text)
	}
}

// showWaiters is SHOW WAITERS, which PgBouncer does not have.
func showWaiters(x *Request) (*Table, error) {
	rows, total, err := survey.Waiters(x.Context, x.Process)
	t := &Table{Columns: "ssssiqqsi", Names: []string{"database", "user", "application_name", "addr", "port", "wait_ms", "client_id", "query", "quick"}}
	for i := range rows {
		w := &rows[i]
		addr, port := address(w.Remote, x.Process.Config().Fencepost.ListenPort)
		t.Add(w.Pool.Database, w.User, w.Application, addr, port, w.Waited.Milliseconds(), w.Client, OrNull(w.Query), w.IsQuick)
	}
	if len(rows) < total {
		x.Notice(fmt.Sprintf("only %d of %d waiting clients are shown; SHOW CLIENTS has all", len(rows), total))
	}
	return t, err
}

package show

import (
	"fmt"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
	"fencepost/internal/querystats"
)

// formatMillis writes a duration for a numeric column.
func formatMillis(d time.Duration) string {
	return fmt.Sprintf("%.3f", float64(d)/float64(time.Millisecond))
}

// holderRow is the holder of a server connection at the time now, with the address of its client.
type holderRow struct {
	*introspect.ConnectionHolder
	now  time.Time
	addr string
	port int
}

var holderColumns = Columns[holderRow]{
	{"database", Text, func(h *holderRow) any { return h.Pool.Database }},
	{"user", Text, func(h *holderRow) any { return h.User }},
	{"application_name", Text, func(h *holderRow) any { return h.Application }},
	{"addr", Text, func(h *holderRow) any { return nullUnless(h.hasClient(), h.addr) }},
	{"port", Int4, func(h *holderRow) any { return nullUnless(h.hasClient(), h.port) }},
	{"state", Text, func(h *holderRow) any { return string(h.State) }},
	{"since", Text, func(h *holderRow) any { return nullUnless(h.hasState(), formatTimestamp(h.now.Add(-h.Held))) }},
	{"held_ms", Int8, func(h *holderRow) any { return nullUnless(h.hasState(), h.Held.Milliseconds()) }},
	{"xact_ms", Int8, func(h *holderRow) any { return nullUnless(h.InTransaction > 0, h.InTransaction.Milliseconds()) }},
	{"state_ms", Int8, func(h *holderRow) any { return nullUnless(h.hasState(), h.InState.Milliseconds()) }},
	{"server_pid", Int8, func(h *holderRow) any { return uint64(h.ServerPID) }},
	{"host", Text, func(h *holderRow) any { return h.Host }},
	{"pinned", Text, func(h *holderRow) any { return NullIfEmpty(h.Pins) }},
	{"client_id", Int8, func(h *holderRow) any { return NullIfZero(h.Client) }},
	{"query", Text, func(h *holderRow) any { return NullIfEmpty(h.Query) }},
	{"member", Text, func(h *holderRow) any { return NullIfEmpty(h.Member) }},
	{"blocked_by", Int8, (*holderRow).blocker},
	{"blocks", Int4, func(h *holderRow) any { return h.Blocks }},
	{"origin", Text, func(h *holderRow) any { return NullIfEmpty(h.Origin) }},
	{"end_with", Text, func(h *holderRow) any { return NullIfEmpty(h.EndWith) }},
}

func (h *holderRow) hasClient() bool { return h.Client != 0 || h.Remote.IsValid() }
func (h *holderRow) hasState() bool  { return h.State != introspect.StateHiddenByServer }

func (h *holderRow) blocker() any {
	if h.BlockedBy == nil {
		return null{}
	}
	return *h.BlockedBy
}

// showHolders is SHOW HOLDERS, which PgBouncer does not have. It lists the server connections in use.
func showHolders(x *Request, sc introspect.ReportScope) (*Table, error) {
	all, gaps, err := introspect.ListConnectionHolders(x.Context, x.Process, sc)
	columns := holderColumns
	if !sc.Fleet {
		columns = columns.withoutColumn("member")
	}
	t := columns.BuildTable(nil)
	now, listenPort := time.Now(), x.Process.Config().Fencepost.ListenPort
	for i := range all {
		addr, port := splitAddrPort(all[i].Remote, listenPort)
		columns.addRow(t, &holderRow{ConnectionHolder: &all[i], now: now, addr: addr, port: port})
	}
	x.sendNotices(gaps)
	return t, err
}

var queryColumns = Columns[querystats.ReportRow]{
	{"database", Text, func(r *querystats.ReportRow) any { return r.Database }},
	{"user", Text, func(r *querystats.ReportRow) any { return r.User }},
	{"application_name", Text, func(r *querystats.ReportRow) any { return r.Application }},
	{"calls", Int8, func(r *querystats.ReportRow) any { return r.Calls }},
	{"errors", Int8, func(r *querystats.ReportRow) any { return r.Errors }},
	{"wait_ms", Numeric, func(r *querystats.ReportRow) any { return formatMillis(r.Waited) }},
	{"server_ms", Numeric, func(r *querystats.ReportRow) any { return formatMillis(r.Server) }},
	{"idle_in_transaction_ms", Numeric, func(r *querystats.ReportRow) any { return formatMillis(r.Idle) }},
	{"share_percent", Numeric, func(r *querystats.ReportRow) any { return fmt.Sprintf("%.1f", 100*r.Share) }},
	{"query_id", Text, func(r *querystats.ReportRow) any { return FormatQueryID(r.ID) }},
	{"query", Text, func(r *querystats.ReportRow) any { return r.Query }},
}

// showQueries is SHOW QUERIES, which PgBouncer does not have. It lists statistics of statements by shape, which is a statement's text
// without its constants.
func showQueries(x *Request, sc introspect.ReportScope) (*Table, error) {
	all, gaps, err := introspect.QueryStats(x.Context, x.Process, sc)
	columns := queryColumns
	if !sc.ByApplication {
		columns = columns.withoutColumn("application_name")
	}
	if !x.Process.Config().Fencepost.TrackQueries {
		gaps = append(gaps, "track_queries is off: this process counts no statements")
	}
	x.sendNotices(gaps)
	return columns.BuildTable(all), err
}

// FormatQueryID formats the ID of a shape (a statement's text without its constants) as the console and the metrics show it.
func FormatQueryID(id uint64) string { return fmt.Sprintf("%016x", id) }

func (x *Request) sendNotices(texts []string) {
	for _, text := range texts {
		x.SendNotice(text)
	}
}

// waiterRow is a waiting client with its address.
type waiterRow struct {
	*frontend.WaiterRow
	addr string
	port int
}

var waiterColumns = Columns[waiterRow]{
	{"database", Text, func(w *waiterRow) any { return w.Pool.Database }},
	{"user", Text, func(w *waiterRow) any { return w.User }},
	{"application_name", Text, func(w *waiterRow) any { return w.Application }},
	{"addr", Text, func(w *waiterRow) any { return w.addr }},
	{"port", Int4, func(w *waiterRow) any { return w.port }},
	{"wait_ms", Int8, func(w *waiterRow) any { return w.Waited.Milliseconds() }},
	{"client_id", Int8, func(w *waiterRow) any { return w.Client }},
	{"query", Text, func(w *waiterRow) any { return NullIfEmpty(w.Query) }},
	{"quick", Int4, func(w *waiterRow) any { return w.IsQuick }},
}

// showWaiters is SHOW WAITERS, which PgBouncer does not have.
func showWaiters(x *Request) (*Table, error) {
	rows, total, err := introspect.WaitingClients(x.Context, x.Process)
	t := waiterColumns.BuildTable(nil)
	for i := range rows {
		addr, port := splitAddrPort(rows[i].Remote, x.Process.Config().Fencepost.ListenPort)
		waiterColumns.addRow(t, &waiterRow{WaiterRow: &rows[i], addr: addr, port: port})
	}
	if len(rows) < total {
		x.SendNotice(fmt.Sprintf("only %d of %d waiting clients are shown; SHOW CLIENTS has all", len(rows), total))
	}
	return t, err
}

package dropin

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/config"
	. "fencepost/test/e2e"
)

// verdicts are the rows of docs/compatibility.md that say more than "same" or "accepted". A key that Fencepost lacks gets its note from package config.
var verdicts = map[string]string{
	"cancel_wait_timeout": "better | also ends a cancel that the server leaves unanswered; shown as `cancel_ack_timeout`", "verbose": "differs | one level, shown as `log_level`",
	"pkt_buf": "needless", "sbuf_loopcnt": "needless", "job_name": "needless", "suspend_timeout": "needless", "dns_nxdomain_ttl": "needless",
	"query_timeout":             "better | the statement is cancelled, and its connection used again",
	"server_login_retry":        "better | the delay starts at 100 ms and grows with each failure, up to this value",
	"max_prepared_statements":   "better | a duplicate or unknown name gets PostgreSQL's error, and the session continues; unnamed statements are tracked too",
	"track_extra_parameters":    "better | other settings follow their client, too",
	"ignore_startup_parameters": "better | a parameter that is not listed is applied, where PgBouncer refuses the login",
	"load_balance_hosts":        "better | a failed attempt continues with the next host",
	"connect_query":             "better | settings made by the query survive `DISCARD ALL`. If the query changes a setting, a pool's first connection logs in twice, and runs it both times",
	"server_reset_query_always": "differs | clients keep their settings",
	"max_user_connections":      "differs | counted for each server",
	"max_db_connections":        "differs | counted for each server",
	"max_packet_size":           "differs | limits only messages from clients",
	"KILL":                      "differs | without a database, it is undone by a plain `RESUME`, and not by `RESUME db`",
	"auth_hba_file":             "differs | a file with an invalid line is refused",
	"client_tls_ciphers":        "differs | OpenSSL's cipher groups are replaced by Go's defaults",
	"server_tls_ciphers":        "differs | OpenSSL's cipher groups are replaced by Go's defaults",
	"tcp_defer_accept":          "differs | ignored with `so_reuseport`, because a restart would lose connections that have not sent data yet",
	"host":                      "differs | no abstract sockets (`@name`)",
	"SUSPEND":                   "differs | logins continue, and it stays in effect after the console disconnects",
	"SHOW MEM":                  "differs | no rows", "SHOW DNS_ZONES": "differs | no rows", "SHOW PEER_POOLS": "differs | no rows",
	"SHOW SOCKETS": "differs | the columns of buffers are 0", "SHOW ACTIVE_SOCKETS": "differs | as `SHOW SOCKETS`",
	"SHOW STATS":        "differs | the server parse count is a copy of the client parse count, and the average wait time is per second",
	"SHOW STATS_TOTALS": "differs | as `SHOW STATS`", "SHOW STATS_AVERAGES": "differs | as `SHOW STATS`",
	"SHOW TOTALS": "differs | as `SHOW STATS`", "SHOW VERSION": "differs | it also names Fencepost",
	"SHOW CLIENTS": "differs | includes clients that are still logging in; `prepared_statements` is 0", "SHOW SERVERS": "differs | `prepared_statements` is 0",
	"--reboot": "differs | clients stay with the old process",
	"SIGINT":   "differs | idle clients are disconnected at once; the port stays open for cancels",
	"SIGTERM":  "differs | without `so_reuseport` the port stays open for cancels",
}

// The tables of docs/compatibility.md are what a running process has of PgBouncer's names, columns and types (testdata/pgbouncer.txt).
// FENCEPOST_E2E_REWRITE=1 writes them.
func TestCompatibilityPage(t *testing.T) {
	t.Parallel()
	const path, mark = "../../docs/compatibility.md", "<!-- The rest is generated: see CONTRIBUTING.md. -->\n"
	theirs, err := os.ReadFile("testdata/pgbouncer.txt")
	Must(t, err)
	b := LayBouncer(t, BareLab(t), PlainINI)
	b.Start(nil)
	c, err := pgconn.Connect(t.Context(), "postgres://ops@"+b.Place.Addr+"/pgbouncer")
	Must(t, err)
	defer c.Close(t.Context())
	run := func(args ...string) string {
		out, err := exec.Command(b.Program, args...).CombinedOutput()
		Must(t, err, string(out))
		return string(out)
	}
	settings := map[string]string{}
	for _, r := range c.ExecParams(t.Context(), "SHOW CONFIG", nil, nil, nil, nil).Read().Rows {
		settings[string(r[0])] = map[string]string{"yes": taken("keys", string(r[0])) + " | ", "no": taken("keys", string(r[0])) + " | a change needs a restart"}[string(r[3])]
	}
	help, tables := run("pgbouncer", "--help")+run("serve", "--help"), map[string]string{}
	for line := range strings.Lines(string(theirs)) {
		kind, names := strings.Fields(line)[0], strings.Fields(line)[1:]
		if kind == strings.ToUpper(kind) {
			r := c.ExecParams(t.Context(), "SHOW "+kind, nil, nil, nil, nil)
			ours := ""
			for _, f := range r.FieldDescriptions() {
				ours += fmt.Sprintf("%s:%d ", f.Name, f.DataTypeOID)
			}
			if _, err := r.Close(); ours != strings.Join(names, " ")+" " {
				t.Error(line, ours, err)
			}
			columns := regexp.MustCompile(`:\d+`).ReplaceAllString(strings.Join(names, ", "), "")
			tables["views"] += fmt.Sprintf("| `SHOW %s` | %s (%s) |\n", kind, cmp.Or(verdicts["SHOW "+kind], "same columns |"), columns)
			continue
		}
		if kind == "databases" || kind == "users" {
			b.File("all.ini", PlainINI+"["+kind+"]\nall = "+strings.Join(names, " "))
			Same(t, kind+" with warnings", strings.Contains(run("check", "-c", b.Dir+"/all.ini"), "warning"), false)
		}
		for _, name := range names {
			name, _, _ = strings.Cut(name, "=")
			verdict := cmp.Or(verdicts[name], taken(kind, name)+" | ")
			switch kind {
			case "keys":
				if verdict = cmp.Or(verdicts[name], settings[name], "not"); !strings.Contains(verdict, "|") {
					verdict += " | " + strings.TrimPrefix(config.PgBouncerKeyAlternative(name), "remove it: ")
				}
				Same(t, name+" is known", settings[name]+config.PgBouncerKeyAlternative(name) != "", true)
			case "commands": // a known one is refused to a user who may only look
				order(b, "SET stats_users="+AnyUser)
				_, err := b.Client("database", "pgbouncer").Query(name + " a=b")
				Same(t, name+" is known", strings.Contains(fmt.Sprint(err), "admin access needed"), true)
			case "flags", "signals":
				Same(t, name+" is in the help", strings.Contains(help, name), true)
			}
			tables[kind] += fmt.Sprintf("| `%s` | %s |\n", name, verdict)
		}
	}
	page, err := os.ReadFile(path)
	Must(t, err)
	want, _, _ := strings.Cut(string(page), mark)
	want += mark
	for _, kind := range strings.Fields("keys databases users commands views flags signals") {
		want += "\n| " + kind + " | verdict | note |\n|---|---|---|\n" + tables[kind]
	}
	if os.Getenv("FENCEPOST_E2E_REWRITE") != "" {
		Must(t, os.WriteFile(path, []byte(want), 0o644))
	} else if want != string(page) {
		t.Error("the page is out of date: run this test with FENCEPOST_E2E_REWRITE=1")
	}
}

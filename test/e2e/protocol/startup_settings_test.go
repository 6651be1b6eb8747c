package protocol

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// startupPackets are what applications and drivers send beside user and database.
var startupPackets = [][]string{
	{},
	{"application_name", "billing"},
	{"client_encoding", "utf-8", "datestyle", "iso", "timezone", "europe/berlin", "extra_float_digits", "2"}, // JDBC's, with other letters
	{"search_path", "other", "statement_timeout", "5000"},                                                    // asyncpg's server_settings, node-postgres
	{"options", "-c search_path=other,public -c statement_timeout=7s"},
	{"options", `--work-mem=5MB -c app.tenant=a\ b\\c -cDateStyle=German`, "work_mem", "6MB"},
	{"search_path", `"$user", "Other", public`, "default_transaction_read_only", "on", "default_transaction_isolation", "serializable"},
	{"IntervalStyle", "ISO_8601", "standard_conforming_strings", "off", "DateStyle", "DMY", "app.a_b", "it's"},
	{"role", "pg_monitor", "lock_timeout", "1min", "application_name", "näme"},
	{"client_encoding", "latin1", "bytea_output", "escape"},
	{"application_name", "caf\xe9"}, {"options", "-c application_name=\xff\x01"}, // not UTF-8
	// Refused by the server.
	{"no_such_setting", "1"}, {"options", "-c no_such_setting=1"}, {"work_mem", "much"}, {"statement_timeout", "-5"}, {"max_connections", "5"},
	{"log_statement", "all"}, {"TimeZone", "Nowhere/Land"}, {"role", "nobody_at_all"}, {"fsync", "off"}, {"server_version", "9"},
}

// resets lead back, and some away first. Those with a sign in front are sent as extended messages.
var resets = []string{
	"", away, "RESET search_path", "SET TimeZone TO DEFAULT", "RESET ALL", away, "SET search_path = DEFAULT; RESET Time Zone; SELECT 1", "DISCARD ALL",
	away, "BEGIN", "RESET ALL", "ROLLBACK", "BEGIN", "SET LOCAL search_path TO DEFAULT", "SET SESSION work_mem TO DEFAULT", "COMMIT", ">RESET ALL",
	away, ">SET TIME ZONE LOCAL", ">DISCARD ALL", away, "SELECT pg_advisory_unlock_all();CLOSE ALL;UNLISTEN *;RESET ALL;", // asyncpg's
	away, "SET work_mem = '7MB'; RESET ALL; SELECT 1/0", "RESET ALL; SET work_mem = '7MB'",
	"SET search_path = NULL", // Since PostgreSQL 19 this empties a list, and resets nothing.
}

const away = "SET search_path = pg_catalog; SET TimeZone = 'Asia/Tokyo'; SET statement_timeout = '9s'; SET app.tenant = 'x'; SET application_name = 'y'"

// everySetting is the whole of pg_settings, and what it does not show.
const everySetting = `SELECT string_agg(name || '=' || setting, E'\n' ORDER BY name) || E'\nrole=' || current_setting('role') ||
	E'\napp.tenant=' || coalesce(current_setting('app.tenant', true), '') || E'\nuser=' || current_user FROM pg_settings
	WHERE name NOT LIKE 'transaction%' AND name NOT LIKE 'plpgsql.%'`

// A session has the settings of its startup packet as if it were connected to the server: what it is told at login, what pg_settings says, and the
// server's refusals.
func TestStartupSettings(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "14", "18", "19") {
		l := NewLab(t, version, "default_pool_size = 2", `track_extra_parameters = ["IntervalStyle", "search_path"]`) // 18 reports both
		l.SQL("GRANT pg_monitor TO "+AnyUser, "ALTER DATABASE "+l.DB+" SET lock_timeout = '3s'", "CREATE SCHEMA other")
		for i, packet := range startupPackets {
			resets := resets
			if i > 4 {
				resets = resets[:1]
			}
			direct := sessionOf(t, l.Direct(), packet, resets)
			for _, at := range []Place{l.Transaction(), l.Session()} {
				for i, got := range sessionOf(t, at, packet, resets) {
					if want := direct[i]; got != want {
						t.Errorf("%s, %s, %q, part %d:\n%s", version, at.Name, packet, i, onlyOne(got, want))
					}
				}
			}
		}
	}
}

// sessionOf logs in and returns what the client is told, then all settings after each statement.
func sessionOf(t *testing.T, at Place, packet, statements []string) (parts []string) {
	t.Helper()
	c := MustDial(t, at.Addr)
	defer c.Terminate()
	got, err := c.Startup(Version30, append([]string{"user", AnyUser, "database", at.Database}, packet...)...)
	Must(t, err)
	if !strings.HasSuffix(got, "Z[I]") {
		return []string{strings.TrimPrefix(got, "R[0] ")}
	}
	told := c.Settings()
	slices.Sort(told)
	parts = append(parts, strings.Join(told, "\n"))
	for _, sql := range statements {
		got, err := "", error(nil)
		if text, extended := strings.CutPrefix(sql, ">"); extended {
			got, err = c.Exchange(1, Script(Run(text), Sync)...)
		} else if sql != "" {
			got, err = c.Exchange(1, Query(sql))
		}
		Must(t, err)
		all, err := c.Query(everySetting)
		Must(t, err)
		parts = append(parts, sql+"\n"+got+"\n"+all)
	}
	return parts
}

// onlyOne is the lines that only one of two texts has.
func onlyOne(got, want string) string {
	var b strings.Builder
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	for _, line := range g {
		if !slices.Contains(w, line) {
			fmt.Fprintf(&b, "got  %s\n", line)
		}
	}
	for _, line := range w {
		if !slices.Contains(g, line) {
			fmt.Fprintf(&b, "want %s\n", line)
		}
	}
	return b.String()
}

// What is to be ignored is not asked for, whatever it is; tracked parameters are taken nevertheless.
func TestIgnoredStartupParameters(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ ignore, name, value, want string }{
		{"No_Such_Setting", "no_such_setting", "x", "0 UTC"}, {"statement_timeout", "options", "-c statement_timeout=5s", "0 UTC"},
		{"options", "options", "-c no_such_setting=x -c TimeZone=Asia/Tokyo", "0 Asia/Tokyo"}, {"options", "options", "-x", "0 UTC"},
		{"options", "statement_timeout", "5s", "5s UTC"},
	} {
		l := NewLab(t, "18", "ignore_startup_parameters = ["+strconv.Quote(c.ignore)+"]")
		got, err := MustLogin(t, l.Transaction(), c.name, c.value).Query("SELECT concat_ws(' ', current_setting('statement_timeout'), current_setting('TimeZone'))")
		Check(t, c.name+"="+c.value+" without "+c.ignore, got, err, c.want)
	}
}

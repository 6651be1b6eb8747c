package state

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"fencepost/internal/sqltext"
)

// What leads settings back leads to those that the client began with, by SET statements in its place or behind it. The others are sent as they are.
func TestHome(t *testing.T) {
	home := MakeSettings([]Setting{{Name: "search_path", Value: "a, b"}, {Name: "timezone", Value: "Asia/Tokyo"}, {Name: "app.x", Value: `it's \`}, {Name: "role", Value: "r"}})
	const path, zone, x, role = `SET "search_path"='a','b'`, `SET "timezone"='Asia/Tokyo'`, `SET "app.x"= E'it''s \\'`, `SET "role"='r'`
	for _, c := range []struct{ sql, query, parse string }{ // text, added, behind
		{sql: "SELECT 1"}, {sql: " /* RESET ALL */ SELECT 'RESET ALL';"}, {sql: "SET search_path = x"}, {sql: "RESET work_mem"}, {sql: "SET work_mem TO DEFAULT"},
		{sql: "SET SESSION AUTHORIZATION x"}, {sql: "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY"}, {sql: "RESET 'x"}, {sql: "DISCARD TEMP"},
		{sql: "CREATE TABLE reset (x text DEFAULT 'a')"}, {sql: "SET search_path = 'default'"}, {sql: "SET LOCAL TRANSACTION READ ONLY"},
		{"RESET search_path", "RESET search_path\n;" + path + "[1][]", "[][" + path + "]"},
		{`; reset "search_path" ; ;`, "; reset \"search_path\" \n;" + path + "; ;[1][]", "[][" + path + "]"},
		{"SET SESSION Search_Path = Default", path + "[0][]", path + "[0][]"},
		{"SET LOCAL TIME ZONE LOCAL", `SET LOCAL "timezone"='Asia/Tokyo'[0][]`, `SET LOCAL "timezone"='Asia/Tokyo'[0][]`},
		{"RESET work_mem; RESET app.x -- x", "RESET work_mem; RESET app.x -- x\n;" + x + "[0 1][]", "[][]"},
		{"RESET SESSION AUTHORIZATION", "RESET SESSION AUTHORIZATION\n;" + role + "[1][]", "[][" + role + "]"},
		{"SET CONSTRAINTS ALL DEFERRED;SET a = 1;SET SESSION AUTHORIZATION DEFAULT", "SET CONSTRAINTS ALL DEFERRED;SET a = 1;SET SESSION AUTHORIZATION DEFAULT\n;" + role + "[0 1][]", "[][]"},
		{"RESET ALL", "RESET ALL\n;" + x + "\n;" + path + "\n;" + zone + "[3][]", fmt.Sprint("[]", []string{x, path, zone})},
		{"DISCARD ALL", fmt.Sprint("[]", []string{"BEGIN", x, path, zone, role, "COMMIT"}), fmt.Sprint("[]", []string{"BEGIN", x, path, zone, role, "COMMIT"})},
	} {
		for simple, want := range map[bool]string{true: c.query, false: c.parse} {
			back := RewriteResets([]byte(c.sql+"\x00\x00"), sqltext.Analyze([]byte(c.sql), nil), home, simple)
			if got := fmt.Sprintf("%s%v%v", back.RewrittenSQL, back.AddedStatementCounts, back.FollowUpStatements); got != cmp.Or(want, "[][]") || back.ChangesListSpelling {
				t.Errorf("%s, simple %t: %+v\ngot  %s\nwant %s", c.sql, simple, back, got, want)
			}
		}
	}
}

func TestItemsOfLists(t *testing.T) {
	for value, want := range map[string][]string{
		"a": {"a"}, "": {""}, "A,b": {"a", "b"}, ` "$user" , "A,""b" ,c `: {"$user", `A,"b`, "c"},
	} {
		if got := splitListSetting(Setting{Name: "search_path", Value: value}); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", value, got, want)
		}
	}
}

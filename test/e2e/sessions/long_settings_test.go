package sessions

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

func TestLongSQLResetsToTheConnectionString(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l, _ := newResetLab(t, version, 8, "CREATE TABLE written (n int)", "GRANT ALL ON written TO PUBLIC")
			login := func(startup ...string) (direct, through *Raw) {
				return MustLogin(t, l.Direct(), startup...), MustLogin(t, l.Transaction(), startup...)
			}
			direct, through := login("search_path", "own,public")
			answersAlike(t, direct, through, Query(tooLongToRead("RESET search_path; SELECT "+seenSQL)))

			// A client with only a format has a shared connection, until Fencepost has seen such a reset.
			for zone, reset := range map[string]string{"Asia/Tokyo": "RESET ALL", "Europe/Rome": "DO $$BEGIN SET TIME ZONE DEFAULT; END$$"} {
				sql := Query("INSERT INTO written VALUES (1);" + tooLongToRead(reset+"; SELECT "+seenSQL))
				direct, through = login("TimeZone", zone)
				// The session may end, and then the exchange reports an error besides the answer.
				if got, _ := through.Exchange(1, sql); !strings.Contains(got, "55000") {
					t.Errorf("%s: got %s, want 55000", reset, got)
				}
				direct.Asks(t, "SELECT count(*) FROM written", "0")
				_, through = login("TimeZone", zone)
				answersAlike(t, direct, through, sql)
				direct.Does(t, "DELETE FROM written")
			}
		})
	}
}

func TestLongSQLKeepsCustomSettings(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l, _ := newResetLab(t, version, 8)
			for i, set := range []string{
				"DO $$BEGIN SET app.n%d = 7; END$$",
				"DO 'BEGIN PERFORM set_config(''app.n%d'', ''7'', false); END'",
				"SELECT set_config('app' || '.n%d', '7', false)",
			} {
				for j, isSimple := range []bool{true, false} {
					name := 2*i + j
					sql := tooLongToRead(fmt.Sprintf(set, name))
					request := Script(Run(sql), Sync)
					if isSimple {
						request = Script(Query(sql))
					}
					direct, through := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction())
					answersAlike(t, direct, through, request...)
					l.Command("RECONNECT") // The client gets another connection, unless it is pinned.
					answersAlike(t, direct, through, Query(fmt.Sprintf("SELECT current_setting('app' || '.n%d', true)", name)))
					through.Terminate()
				}
			}
		})
	}
}

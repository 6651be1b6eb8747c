package trial

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/config/connurl"
	"fencepost/soak/trial/report"
)

func parseQuietly(url string) (*pgconn.Config, error) { return connurl.ClientConfig(url, io.Discard) }

func TestPasswordsAreNeverShown(t *testing.T) {
	t.Parallel()
	for _, url := range []string{
		"postgres://app:SECRET@127.0.0.1:x/db", "postgres://app:SECRET%zz@127.0.0.1/db", "postgres://app:1/SECRET@127.0.0.1/db", "postgres://app:a@SECRET@127.0.0.1/db",
		"postgres://app:1/SECRET?SECRET=@127.0.0.1/db", "postgres://app:SECRET", "app:SECRET@127.0.0.1/db?sslmode=disable", "mysql://app:SECRET@127.0.0.1/db", "SECRET",
		"host=127.0.0.1 password=a SECRET", "password=a SECRET=b", "host=127.0.0.1 password='SECRET", "postgres://127.0.0.1/db?password=SECRET&sslmode=odd",
	} {
		if members, err := parseMembers([]string{url}, parseQuietly); err == nil || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: %v, %v", url, members, err)
		}
	}
	members, err := parseMembers([]string{"postgres://app:SECRET#%40@[::1]:1,h:2/db?password=SECRET", "host=h port=2 dbname=db password='SECRET @'"}, parseQuietly)
	if err != nil || members[0].name != "[::1]:1,h:2/db" || members[1].name != "h:2/db" {
		t.Errorf("%v, %v", members, err)
	}
}

func TestPauses(t *testing.T) {
	t.Parallel()
	members := []*member{{name: "a"}, {name: "b", index: 1}}
	// A step is a member, a time in milliseconds, and + for a write that begins, a code for one that fails, or the server that acknowledges it.
	for script, want := range map[string]string{
		"a 0 +, a 5 x, a 5000 +, a 5005 x":                                           "",
		"a 0 +, a 5 x, b 10 +, a 20 +, a 30 57P01, a 100 +, a 900 y, b 905 y":        "10ms 890ms  x y map[57P01:1]",
		"a 0 +, a 0 +, b 0 +, a 900 y, b 900 y, a 950 08007":                         "0s 900ms   y map[08007:1]",
		"b 0 +, b 1 08006, a 400 +, a 405 x, b 410 +, b 411 08006, a 900 +, a 905 x": "0s 1s b   map[08006:2]",
	} {
		var all service
		each := make([]service, 2)
		began := map[byte]time.Duration{}
		for step := range strings.SplitSeq(script, ", ") {
			var who, what string
			var at time.Duration
			fmt.Sscan(step, &who, &at, &what)
			at *= time.Millisecond
			for _, s := range []*service{&all, &each[who[0]-'a']} {
				switch {
				case what == "+":
					s.begin(at, report.Write)
					began[who[0]] = at
				case len(what) == 5:
					s.failed(began[who[0]], what)
				default:
					s.served(at, report.Write, what)
				}
			}
		}
		each[1].close(time.Second, false)
		var got []string
		for _, p := range pausesOf(&all, each, members) {
			got = append(got, fmt.Sprint(p.At, " ", p.Length, " ", p.Member, " ", p.From, " ", p.To, " ", p.Errors))
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("%s: %q, want %q", script, got, want)
		}
	}
}

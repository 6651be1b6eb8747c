package admin

import (
	"context"
	"encoding/xml"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/story"
	"fencepost/internal/role"
)

// fetch reads a path for five seconds at most.
func fetch(p *process, path, accept string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)
	r.Header.Set("Accept", accept)
	WebHandler(p, false).ServeHTTP(w, withLogin(r))
	return w.Body.String()
}

// With the clock stopped, ages are the same too.
func TestPageHasTheConsolesFigures(t *testing.T) {
	t.Parallel()
	fleetTest(t, func(t *testing.T, p, _ *process, _ *fakeFleet, _ *fakeMember) {
		body, compared, markup := fetch(p, "/", "text/html"), 0, regexp.MustCompile(`<data value="|">[^<]*</data>|<[^>]*>|\n`)
		for _, show := range []string{"REPLICATION", "FLEET"} {
			console := p.session("ops").query("SHOW " + show)
			rows := strings.Split(regexp.MustCompile(`(?s)data-show="`+show+`".*?</table>`).FindString(body), "<tr>")
			for k, c := range regexp.MustCompile(`<th[^>]*?(?:data-column="(\w+)")?>`).FindAllStringSubmatch(rows[1], -1) {
				if c[1] == "" {
					continue
				}
				for i, row := range rows[2:] {
					got := html.UnescapeString(markup.ReplaceAllString(strings.Split(strings.ReplaceAll(row, "<td", "\x00<td"), "\x00")[k], ""))
					if compared++; got != strings.TrimPrefix(column(t, console, c[1])[i], "NULL") {
						t.Errorf("%s of row %d is %q:\n%s", c[1], i, got, console)
					}
				}
			}
		}
		if !strings.Contains(body, `data-column="share"`) {
			t.Error("the page shows no shares")
		}
		if compared < 60 || !strings.Contains(body, ">2.5 s<") {
			t.Errorf("%d figures in %s", compared, body)
		}
	})
}

// Names from clients, servers and members are text on every page, and silent actors cost only their part.
func TestPagesWithBadInput(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		const evil = "\"><evil>\r\rdata:\x01\xff"
		book := &story.Book{Shard: evil}
		for _, host := range []string{evil, "", evil + "2"} {
			book.Reported(time.Now(), evil, host, story.State{}, true)
			book.Decided(time.Now(), story.Primary{Host: host}, evil, false, []story.Host{{Addr: evil, Failure: evil}})
		}
		p.shards[0].set(func(s *fakeShard) { s.row.Stories = book })
		p.shards[1].set(func(s *fakeShard) { s.mute = true })
		p.lanes[0].set(func(l *fakeLanes) { l.rows[0].Pool.Database = evil })
		p.lanes[1].set(func(l *fakeLanes) { l.mute = true })
		link := "/failovers/" + book.Stories()[0].ID
		for path, want := range map[string]string{"/": "this shard did not answer in time", "/pools": "pools are incomplete", "/events": "\n\ndata: ",
			link: "Writes moved", link + ".svg": "Writes moved", link + "0": "no such failover", "/assets/page.html": "not found"} {
			body := fetch(p, path, "text/html")
			if !strings.Contains(body, want) || strings.Contains(body, "<evil") || path == "/events" && strings.Contains(body, "\r") {
				t.Errorf("%s: %s", path, body)
			}
		}
		if err := xml.Unmarshal([]byte(fetch(p, link+".svg", "")), new(any)); err != nil {
			t.Error(err)
		}
		if body := fetch(p, "/metrics", "application/openmetrics-text"); !strings.HasSuffix(body, "# EOF\n") || strings.Count(body, "TYPE go_memstats_alloc_bytes ") != 1 {
			t.Error("no OpenMetrics")
		}
	})
}

func TestExplanations(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		lose := losePrimary
		for want, change := range map[string]func(*shard.Row){
			"main|What to do|Nothing":  func(*shard.Row) {},
			"promote a standby":        lose,
			"main|What to do|FORGET":   func(r *shard.Row) { lose(r); r.View.Hint = "FORGET" },
			"refused at once":          func(r *shard.Row) { lose(r); r.View.Refuse = true },
			"Also: m2 claims":          func(r *shard.Row) { lose(r); r.View.Explanation = role.Facts{{Why: "m2 claims"}} },
			"but gets no writes":       func(r *shard.Row) { r.View.Elected = "" },
			"main|What to do|Nothing.": func(r *shard.Row) { r.Hosts[1].Last.Verdict, r.Hosts[1].Late = role.Writable, true },
			"only through the":         func(r *shard.Row) { lose(r); r.Sources = make([]election.SourceRow, 1) },
			"check the load":           func(r *shard.Row) { r.Doubt = "it is late" },
			"Stop all writable":        func(r *shard.Row) { r.Hosts[1].Last.Verdict = role.Writable },
		} {
			p.calm()
			p.shards[0].set(func(s *fakeShard) { change(&s.row) })
			has(t, p.session("ops").query("SHOW EXPLANATIONS"), want)
		}
	})
}

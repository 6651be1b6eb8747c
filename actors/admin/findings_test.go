package admin

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/show"
	"fencepost/actors/lane"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/lostcommits"
	"fencepost/actors/shard/walhistory"
	"fencepost/cluster"
	"fencepost/internal/role"
)

// calm leaves a healthy primary, a healthy standby and pools without a queue.
func (p *process) calm() {
	p.shards[0].set(func(s *fakeShard) {
		s.row = shardRows(time.Now())[0]
		s.row.Hosts = s.row.Hosts[:2]
		s.row.Doubt = ""
		s.row.Sources = nil
	})
	for _, lanes := range p.lanes {
		lanes.set(func(l *fakeLanes) {
			for i := range l.rows {
				l.rows[i].Waiting = 0
				l.rows[i].OldestWait = 0
				l.rows[i].Stall = lane.WaitDiagnosis{}
			}
		})
	}
}

func losePrimary(r *shard.Row) {
	r.View.Elected = ""
	r.Hosts[0].Elected = false
	r.Hosts[0].Failure = role.Fact{At: time.Now(), Why: "refused"}
}

// leadsWith checks that the page, its plain text and SHOW EXPLANATIONS begin with a headline, and returns the plain text.
func (p *process) leadsWith(t *testing.T, headline string) string {
	t.Helper()
	text := fetch(p, "/", "")
	has(t, "^"+text, "^"+headline)
	has(t, fetch(p, "/", "text/html"), `<h1 aria-live="polite">`+headline)
	has(t, column(t, p.session("ops").query("SHOW EXPLANATIONS"), "text")[0], headline)
	p.surveySurvivesJSON(t)
	return text
}

// surveySurvivesJSON checks that a recorded survey gives the same sentences as the one that was taken.
func (p *process) surveySurvivesJSON(t *testing.T) {
	t.Helper()
	taken := introspect.TakeSnapshot(t.Context(), p)
	text, err := json.Marshal(taken)
	if err != nil {
		t.Fatal(err)
	}
	var read introspect.Snapshot
	if err := json.Unmarshal(text, &read); err != nil {
		t.Fatal(err)
	}
	sentences := func(s *introspect.Snapshot) string {
		return fmt.Sprint(show.ExplanationsTable(diagnosis.Diagnose(s)).RowMaps())
	}
	has(t, sentences(&read), sentences(taken))
}

func TestFindingsOfAShard(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		behind := walhistory.Lag{Time: time.Minute, Bytes: 1 << 20, Measured: true}
		for _, c := range []struct {
			headline, advice string
			change           func(*shard.Row)
		}{
			{"may have lost commits", "1. Save the old primary's data", func(r *shard.Row) {
				losePrimary(r)
				r.LostCommits = lostcommits.List{{OldPrimary: "10.0.0.9:5432"}}
			}},
			{"may have lost commits", "!stop PostgreSQL", func(r *shard.Row) { r.LostCommits = lostcommits.List{{OldPrimary: r.Hosts[0].Host}} }},
			{"has paused reads and writes", "may lack commits", func(r *shard.Row) {
				losePrimary(r)
				r.Held = election.WriteHoldStatus{Candidate: r.Hosts[1].Host, Objection: role.PromotionWithdrawn}
			}},
			{"has two primaries, so reads and writes are paused", "do not stop or restart the old primary", func(r *shard.Row) {
				losePrimary(r)
				r.Held = election.WriteHoldStatus{Candidate: r.Hosts[1].Host, Objection: role.OldPrimaryStillWritable}
			}},
			{"has two primaries, so reads and writes are paused", "lacks commits from well before its promotion", func(r *shard.Row) {
				losePrimary(r)
				r.Held = election.WriteHoldStatus{Candidate: r.Hosts[1].Host, Objection: role.ContestedAndLacksCommits}
			}},
			{"has no primary", "1. Check from another machine", losePrimary},
			{"has no primary, and 10.0.0.1:5433 refuses", "!promote a standby", func(r *shard.Row) {
				losePrimary(r)
				r.Hosts[0].Monitor = monitor.Starting
				r.Hosts[0].MonitorErr = "FATAL: the database system is starting up (SQLSTATE 57P03)"
			}},
			{"has a standby that is far behind", "primary_conninfo", func(r *shard.Row) { r.Hosts[1].Lag = behind }},
			{"has a standby that is far behind", "pg_is_wal_replay_paused", func(r *shard.Row) {
				r.Hosts[1].Lag = behind
				r.Hosts[1].Last.LagBytes = behind.Bytes
			}},
			{"has a host that does not answer", "1. Keep 10.0.0.2", func(r *shard.Row) {
				r.Hosts[1].Last.Verdict = role.Writable
				r.Hosts[1].Failure = role.Fact{At: time.Now(), Why: "refused"}
			}},
			{"has a host that does not answer", "leave the server running", func(r *shard.Row) {
				r.Hosts[0].Last.Started = time.Now()
				r.Hosts[1].Last = r.Hosts[0].Last
				r.Hosts[1].Failure = role.Fact{At: time.Now(), Why: "refused"}
			}},
			{"has a standby that is left behind", "save its data before you run pg_rewind", func(r *shard.Row) {
				r.Hosts[1].Lag.Astray = "it is left behind"
				r.Hosts[1].ReadsWhy = "it is left behind"
			}},
		} {
			p.calm()
			p.shards[0].set(func(s *fakeShard) { c.change(&s.row) })
			has(t, p.leadsWith(t, "Shard main "+c.headline), c.advice)
		}
	})
}

func TestTwoPrimariesAreCompared(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		p.calm()
		p.shards[0].set(func(s *fakeShard) {
			losePrimary(&s.row)
			s.row.Held = election.WriteHoldStatus{OldPrimary: s.row.Hosts[0].Host, Candidate: s.row.Hosts[1].Host, Objection: role.OldPrimaryStillWritable}
			s.row.View.Hint = "Run FORGET or ACCEPT."
		})
		has(t, fetch(p, "/", "text/html"), "without your choice", "!manager reports", "!most standbys", "an unknown amount", "!committed no write", "!needs an operator",
			"<code>FORGET main;</code>", "<code>ACCEPT main;</code>", "<code>fencepost console -d")
		p.shards[0].set(func(s *fakeShard) {
			old := &s.row.Hosts[0].Last
			old.LSN = 1900
			old.Ended = 12
			promoted := &s.row.Hosts[1].Last
			promoted.Recovered = 1000
			promoted.LSN = 1200
			promoted.Ended = 10
			s.row.HoldStart = shard.HoldTxnCountBaseline{OldPrimary: *old, Candidate: *promoted}
		})
		has(t, fetch(p, "/", ""), "900 bytes of WAL since the two diverged. It has committed or", "200 bytes of WAL since the two diverged. It has committed no write")
	})
}

func TestMemberThatIsCutOffAdvisesNoPromotion(t *testing.T) {
	t.Parallel()
	fleetTest(t, func(t *testing.T, p, _ *process, f *fakeFleet, _ *fakeMember) {
		p.calm()
		p.shards[0].set(func(s *fakeShard) { losePrimary(&s.row) })
		f.mu.Lock()
		f.torn = true
		f.description.Alive = 1
		f.description.Members[1].State = cluster.Dead
		f.mu.Unlock()
		has(t, p.leadsWith(t, "This Fencepost process, a, is cut off"), "sends no writes to shard main", "port 7946", "Promote nothing",
			"!promote a standby", "!go on writing")

		f.mu.Lock()
		f.description.Size = 1 // the default
		f.mu.Unlock()
		p.calm()
		p.shards[0].set(func(s *fakeShard) { s.row.Hosts[1].Failure = role.Fact{At: time.Now(), Why: "timeout"} })
		has(t, fetch(p, "/", ""), "still sends the writes of shard main to 10.0.0.1:5433", "leave it in Fencepost's hosts", "!remove it",
			"its connected clients go on writing")
		has(t, fetch(p, "/", "text/html"), ">unreachable<")
	})
}

func TestCalmPage(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		p.calm()
		page := fetch(p, "/", "text/html")
		top, _, _ := strings.Cut(page, "<details>")
		has(t, top, "All shards are healthy", "available for reads")
		has(t, page, "!demoted", "!, ms", "!epoch", "!floor:", "!Strength", "!Evidence")
		if strings.Index(page, `id="failovers"`) < strings.Index(page, `id="pools"`) {
			t.Error("the empty section of failovers comes before the pools")
		}
	})
}

func TestAcknowledgeNeedsAnAdminAndThePosition(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		p.shards[0].set(func(s *fakeShard) { s.row.LostCommits = lostcommits.List{{ForkLSN: 0xA0}} })
		has(t, p.session("grafana").query("ACKNOWLEDGE main '0/A0'"), "admin_users")
		ops := p.session("ops")
		has(t, ops.query("ACKNOWLEDGE main"), "with the quotes")
		has(t, ops.query("ACKNOWLEDGE main '0/A1'"), "has no warning")
		has(t, ops.query("ACKNOWLEDGE mian '0/A0'"), "no such shard")
		has(t, ops.query("ACKNOWLEDGE main '0/a0'"), "= ACKNOWLEDGE")
	})
}

func TestPlainTextHidesStatementsFromStrangers(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		busy(p, "web")
		has(t, p.session("ops").query("SHOW EXPLANATIONS"), "update stock")
		_, text := askPort(WebHandler(p, true), "localhost", "/", "", "", "")
		has(t, text, "the pool is held by clients that are idle in transaction", "Log in", "!update stock")
	})
}

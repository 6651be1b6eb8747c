package walhistory

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"fencepost/internal/role"
)

// world has hosts answer one after the other, each a millisecond after it was asked.
type world struct {
	*testing.T
	History
	now time.Time
}

var start = time.Unix(1_800_000_000, 0)

func newWorld(t *testing.T) *world { return &world{T: t, now: start} }

func (w *world) pass(d time.Duration) { w.now = w.now.Add(d) }

func (w *world) answer(o role.Observation, changes []change) role.Observation {
	o.SystemID, o.Started, o.Asked = 7, time.Unix(int64(o.Host[0]), 0), w.now
	w.pass(time.Millisecond)
	o.Answered = w.now
	for _, c := range changes {
		c(&o)
	}
	w.Observe(o)
	return o
}

type change func(*role.Observation)

func synchronous(o *role.Observation) { o.Synchronous = true }
func restarted(o *role.Observation)   { o.Started = o.Started.Add(time.Hour) }
func recovered(lsn uint64) change     { return func(o *role.Observation) { o.Recovered = lsn } }
func inserted(lsn uint64) change      { return func(o *role.Observation) { o.LSN = lsn } }
func received(lsn uint64) change {
	return func(o *role.Observation) { o.LSN, o.LagBytes = lsn, lsn-o.LSN }
}

// outcomes gives the statuses of the transactions from ID 1 on.
func outcomes(statuses string) change {
	next := uint64(1 + len(statuses))
	return func(o *role.Observation) {
		o.Outcomes = role.RecentCommitStatuses{Xmin: next, Xmax: next, Statuses: statuses}
	}
}

func (w *world) writable(h role.Host, timeline uint32, flushed, ended uint64, changes ...change) role.Observation {
	return w.answer(role.Observation{Host: h, Verdict: role.Writable, Timeline: timeline, LSN: flushed, Writing: role.Writing{Flushed: flushed, Ended: ended}}, changes)
}

func (w *world) primary(h role.Host, timeline uint32, flushed, ended uint64, changes ...change) {
	w.ObserveElected(w.writable(h, timeline, flushed, ended, changes...))
}

func (w *world) standby(h role.Host, timeline uint32, replayed uint64, changes ...change) Lag {
	return w.StandbyLag(w.answer(role.Observation{Host: h, Verdict: role.InRecovery, Timeline: timeline, LSN: replayed, LagKnown: true}, changes))
}

func (w *world) lags(l Lag, seconds int, bytes uint64) {
	w.Helper()
	if !l.TimeKnown || !l.BytesKnown || l.Unbounded || l.Time.Round(time.Second) != time.Duration(seconds)*time.Second || l.Bytes != bytes {
		w.Errorf("%+v, want %d s and %d bytes", l, seconds, bytes)
	}
}

func (w *world) astray(l Lag, want string) {
	w.Helper()
	if (l.Astray == "") != (want == "") || !strings.Contains(l.Astray, want) {
		w.Errorf("astray: %q, want %q", l.Astray, want)
	}
}

// tells checks the news of tails; 0 bytes for none.
func (w *world) tells(bytes uint64, lost bool) (tail LostTail) {
	w.Helper()
	for _, e := range w.TakeEvents() {
		if e, ok := e.(LostTail); ok {
			tail = e
		}
	}
	if tail.Bytes != bytes || tail.MayHaveLostCommits != lost {
		w.Errorf("%+v, want %d bytes, lost %t", tail, bytes, lost)
	}
	return tail
}

func TestLag(t *testing.T) {
	w := newWorld(t)
	if l := w.standby("b", 1, 90, received(100)); l.Measured || l.Bytes != 10 {
		t.Errorf("without a primary: %+v", l)
	}
	w.primary("a", 1, 100, 1)
	if l := w.standby("b", 1, 90); !l.Unbounded {
		t.Errorf("behind the first answer: %+v", l)
	}
	w.lags(w.standby("b", 1, 90, received(100), func(o *role.Observation) { o.Lag = time.Minute }), 60, 10)

	w.pass(time.Hour)
	w.primary("a", 1, 100, 1, inserted(150))
	w.lags(w.standby("b", 1, 100), 0, 0)
	w.primary("a", 1, 200, 2)
	w.lags(w.standby("b", 1, 100, received(200), func(o *role.Observation) { o.Lag = time.Hour }), 0, 100)
	w.pass(5 * time.Second)
	w.primary("a", 1, 300, 3)
	w.lags(w.standby("b", 1, 100), 5, 200)
	w.pass(time.Hour) // the primary is away
	w.lags(w.standby("b", 1, 100), 5, 200)
	w.lags(w.standby("b", 1, 200), 0, 100)
}

func TestHalfARecord(t *testing.T) {
	w := newWorld(t)
	w.primary("a", 1, 100, 1)
	w.primary("a", 1, walPageSize, 1)
	w.pass(9 * time.Second)
	w.primary("a", 1, walPageSize, 1)
	w.lags(w.standby("b", 1, 8000), 9, 192)
	w.lags(w.standby("b", 1, 8000, received(walPageSize)), 0, 192)
	w.primary("a", 1, 2*walPageSize, 1)
	w.pass(3 * time.Second)
	w.primary("a", 1, 2*walPageSize, 1)
	w.lags(w.standby("b", 1, 8000, received(2*walPageSize)), 3, 2*walPageSize-8000)
}

func TestOldTimeline(t *testing.T) {
	w := newWorld(t)
	w.primary("a", 1, 100, 1)
	w.standby("d", 1, 500)
	w.primary("b", 2, 150, 1, recovered(100))
	w.tells(400, true) // what d holds
	w.astray(w.standby("c", 1, 100), "left behind on timeline 1")
	w.astray(w.standby("c", 1, 150), "")
	w.astray(w.standby("d", 1, 500), "with WAL that")
	w.astray(w.standby("e", 3, 500), "on timeline 3")

	w.primary("b", 2, 600, 2)
	w.astray(w.standby("c", 1, 150), "")
	w.pass(followGracePeriod)
	w.primary("b", 2, 600, 2)
	w.astray(w.standby("c", 1, 150), "left behind") // it was the old primary's 150
	w.astray(w.standby("c", 1, 150, received(600)), "")
	w.astray(w.standby("f", 2, 100), "") // it only lags
	beyond := w.standby("d", 1, 600)
	w.astray(beyond, "with WAL that")
	w.lags(beyond, 2, 500)
	w.astray(w.standby("d", 1, 600, restarted), "")
	if news := w.TakeEvents(); len(news) != 2 || news[0].(StandbyLeftBehind).Host != "d" || news[1] != (StandbyFollowsAgain{"d"}) {
		t.Errorf("news: %v", news)
	}
}

func TestAStandbyKeepsTheTimelineThatItHasStreamed(t *testing.T) {
	w := newWorld(t)
	w.primary("a", 2, 150, 1)
	w.standby("b", 2, 150)
	w.primary("a", 2, 600, 2)
	w.pass(followGracePeriod)
	w.primary("a", 2, 600, 2)
	w.astray(w.standby("b", 1, 150), "")
	w.astray(w.standby("b", 1, 150, restarted), "left behind") // It may have been restored from a backup.
}

func TestTail(t *testing.T) {
	for name, story := range map[string]func(w *world){
		"asynchronous": func(w *world) {
			w.pass(time.Minute)
			whole := w.now
			w.primary("a", 1, 120, 1)
			w.pass(time.Minute)
			w.primary("a", 1, 400, 2)
			w.primary("b", 2, 150, 1, recovered(100))
			if tail := w.tells(300, true); !tail.Since.Equal(whole) || tail.MayIncludeEarlier {
				w.Errorf("%+v", tail)
			}
		},
		"lost before the first answer": func(w *world) {
			w.primary("b", 2, 90, 1, recovered(50))
			if tail := w.tells(50, true); !tail.MayIncludeEarlier {
				w.Errorf("%+v", tail)
			}
		},
		"the heir has restarted since": func(w *world) {
			w.primary("a", 1, 400, 2)
			w.primary("b", 2, 150, 1)
			w.tells(250, true)
		},
		"a commit that was flushed later": func(w *world) {
			w.primary("a", 1, 100, 2, inserted(400))
			w.primary("a", 1, 400, 2)
			w.primary("b", 2, 150, 1, recovered(100))
			w.tells(300, true)
		},
		"a restart that loses WAL": func(w *world) {
			w.primary("a", 1, 400, 2)
			w.pass(time.Second)
			w.primary("a", 1, 300, 2, restarted, recovered(200))
			w.tells(200, true)
		},
		"a restart": func(w *world) {
			w.primary("a", 1, 400, 2)
			w.primary("a", 1, 500, 2, restarted, recovered(390))
			w.tells(0, false)
		},
		"two addresses of one server": func(w *world) {
			second := func(o *role.Observation) { o.Host = "other" }
			first := w.writable("a", 1, 200, 2, recovered(50))
			w.writable("a", 1, 300, 3, recovered(50), second)
			w.ObserveElected(first)
			w.writable("a", 1, 400, 3, recovered(300), second, restarted)
			w.ObserveElected(first)
			w.tells(0, false)
		},
		"no transaction": func(w *world) {
			w.primary("a", 1, 400, 1)
			w.primary("b", 2, 150, 1, recovered(100))
			w.tells(0, false)
		},
		"a commit that arrived and a rollback between two answers": func(w *world) {
			w.standby("b", 1, 200, outcomes("c"))
			w.primary("a", 1, 400, 3, outcomes("ca"))
			w.primary("a", 1, 400, 3) // a fence
			w.primary("b", 2, 250, 2, recovered(200))
			w.tells(0, false)
			w.writable("a", 1, 500, 4, outcomes("cac"))
			w.tells(300, true)
		},
		"a rollback, and the heir answers in the middle of its promotion": func(w *world) {
			w.standby("b", 1, 200, outcomes("c"))
			w.primary("a", 1, 400, 3, outcomes("ca"))
			w.standby("b", 2, 200, outcomes("c"))
			w.primary("b", 2, 250, 2, recovered(200))
			w.tells(0, false)
		},
		"a rollback, and an end that only a fence has seen": func(w *world) {
			w.standby("b", 1, 200, outcomes("c"))
			w.primary("a", 1, 300, 3, outcomes("ca"))
			w.primary("a", 1, 400, 4)
			w.primary("b", 2, 250, 2, recovered(200))
			w.tells(200, true)
		},
		"the heir had the commit, and was restored to an earlier time": func(w *world) {
			w.primary("a", 1, 400, 2, outcomes("c"))
			w.standby("b", 1, 400, outcomes("c"))
			w.primary("b", 2, 150, 1, recovered(100), restarted)
			w.tells(300, true)
		},
		"the heir has followed another promotion": func(w *world) {
			w.primary("a", 1, 400, 2, outcomes("c"))
			w.standby("b", 1, 200, outcomes("c"))
			w.primary("b", 3, 250, 2, recovered(200))
			w.tells(200, true)
		},
		"half a record": func(w *world) {
			w.primary("a", 1, walPageSize, 2, inserted(9000))
			w.standby("b", 1, 8000, received(walPageSize))
			w.primary("b", 2, 8050, 2, recovered(8000))
			w.tells(0, false)
		},
		"another cluster": func(w *world) {
			w.primary("b", 2, 50, 1, func(o *role.Observation) { o.SystemID++ })
			w.tells(0, false)
		},
		"synchronous": func(w *world) {
			w.primary("a", 1, 400, 2, synchronous)
			w.primary("b", 2, 250, 1, recovered(200))
			w.tells(200, false)
		},
		"synchronous, and the wrong standby is promoted": func(w *world) {
			w.primary("a", 1, 400, 2, synchronous)
			w.standby("c", 1, 400)
			w.standby("b", 1, 200)
			w.primary("b", 2, 250, 1, recovered(200))
			w.tells(200, true)
		},
		"a standby follows before the promotion is seen": func(w *world) {
			w.standby("b", 1, 100)
			w.standby("c", 1, 150)
			w.primary("b", 2, 150, 1, recovered(100))
			w.tells(0, false)
		},
		"the old primary lives on": func(w *world) {
			w.primary("b", 2, 150, 1, recovered(100))
			w.tells(0, false)
			w.writable("a", 1, 200, 2)
			w.tells(100, true)
			w.writable("a", 1, 300, 3)
			w.tells(0, false)
			w.pass(formerPrimarySettleTime)
			w.writable("a", 1, 300, 3)
			if tail := w.tells(200, true); tail.PreviouslyReportedBytes != 100 {
				w.Errorf("%+v", tail)
			}
			w.writable("a", 1, 900, 4)
			w.tells(0, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.primary("a", 1, 100, 1)
			story(w)
		})
	}
}

// A full series never makes a lag longer, and shortens none by more than a twentieth.
func TestThinnedSeries(t *testing.T) {
	const n, step = 8000, 100 * time.Millisecond
	var s lsnSeries
	for i := range uint64(n) {
		s.add(lsnSample{i + 1, start.Add(time.Duration(i) * step)})
	}
	for range 1000 {
		has := rand.N[uint64](n)
		got, want := s.last().at.Sub(s[s.indexAfter(has)].at), time.Duration(n-1-has)*step
		if got > want || got < want-want/20 || len(s) > maxSamples {
			t.Fatalf("%v instead of %v, of %d marks", got, want, len(s))
		}
	}
}

// A standby of another server that wrote on the same timeline has other WAL at the same positions.
func TestStandbyThatWasAheadStaysAstray(t *testing.T) {
	w := newWorld(t)
	w.standby("b", 1, 300)
	w.primary("a", 1, 100, 1)
	w.astray(w.standby("b", 1, 300), "it has WAL that the primary does not have")
	w.primary("a", 1, 300, 2)
	w.astray(w.standby("b", 1, 300), "it has WAL that the primary does not have")
	w.astray(w.standby("b", 1, 300, restarted), "it has WAL that the primary does not have")
}

// The primary's address has led to another server for a moment. The standby shows that it follows by replaying more.
func TestStandbyThatReplaysMoreCountsAgain(t *testing.T) {
	w := newWorld(t)
	w.standby("b", 1, 300)
	w.primary("a", 1, 100, 1)
	w.standby("b", 1, 400)
	w.primary("a", 1, 400, 2)
	w.astray(w.standby("b", 1, 400), "")
}

// A standby that replays a switch to a new WAL file is at the end of the old one before the primary has flushed all of that.
func TestStandbyAtAWALSwitchStillFollows(t *testing.T) {
	const endOfFile = 16 << 20
	w := newWorld(t)
	w.primary("a", 1, 100, 1)
	w.standby("b", 1, endOfFile)
	w.primary("a", 1, walPageSize, 1, inserted(endOfFile+longPageHeaderSize))
	w.primary("a", 1, endOfFile, 1, inserted(endOfFile+longPageHeaderSize))
	w.astray(w.standby("b", 1, endOfFile), "")
}

package admin

import (
	"io"
	"testing"
	"time"

	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/actors/shard/story"
	"fencepost/internal/config"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

// These are the documented thresholds for reporting errors.
const (
	errorLasts         = 15 * time.Second
	leastRoutineErrors = 3
)

var aliceInApp = senterrors.Recipient{User: "alice", Database: "app", Shard: "main", ServerUser: "app_owner"}

func (p *process) RejectedConfigFiles() []config.ReloadFailure { return nil }

func (p *process) SentErrors() senterrors.Recent { return p.sentErrors.Recent() }

func (p *process) sendErrors(n int, to senterrors.Recipient, e *pgerr.Error) {
	for range n {
		p.sentErrors.Add(to, e)
	}
}

func (p *process) isGreen(t *testing.T) {
	t.Helper()
	has(t, fetch(p, "/", "text/html"), "All shards are healthy")
}

func TestFailureIsReportedAndClears(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		p.calm()
		p.sendErrors(1, aliceInApp, pgerr.QueryWaitTimeout(time.Second))
		has(t, "^"+fetch(p, "/", ""), `^Clients of database "app" (user "alice") get an error: query_wait_timeout`, "1 time in the last minute")
		time.Sleep(errorLasts)
		has(t, fetch(p, "/", ""), "got an error in the last minute: query_wait_timeout")
		time.Sleep(senterrors.RetentionWindow - errorLasts)
		p.isGreen(t)
	})
}

func TestRoutineErrorsMustRepeatAndRankBelowFailures(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		p.calm()
		p.sendErrors(leastRoutineErrors-1, senterrors.Recipient{User: "bob"}, pgerr.LoginFailed("bob"))
		p.isGreen(t)

		scan := func() {
			p.sendErrors(2*senterrors.Capacity, senterrors.Recipient{}, pgerr.UnsupportedStartupParameter("<evil>\n\x1b[2J"))
		}
		scan()
		has(t, p.leadsWith(t, "New connections get an error: unsupported startup parameter"), "0A000 2000 times", "<evil>  [2J")
		has(t, fetch(p, "/", "text/html"), "!<evil>")
		time.Sleep(errorLasts)
		p.isGreen(t)

		p.sendErrors(1, senterrors.Recipient{}, pgerr.TooManyFiles())
		p.sendErrors(2, senterrors.Recipient{}, pgerr.TooManyLogins())
		scan()
		p.leadsWith(t, "New connections get an error: too many connections are logging in")
	})
}

func TestErrorsOfAFailoverAdviseNoPromotionAfterIt(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		p.calm()
		p.shards[0].set(func(s *fakeShard) { losePrimary(&s.row) })
		p.sendErrors(50, aliceInApp, pgerr.NoPrimary("main", time.Second, "failover", "", "Bring it back, or promote one of its standbys."))
		has(t, p.leadsWith(t, "Shard main has no primary"), "50 times", "!get an error")

		time.Sleep(time.Second)
		p.calm()
		p.shards[0].set(func(s *fakeShard) { s.row.View.Since = time.Now() })
		has(t, fetch(p, "/", ""), "got an error in the last minute", "has found the shard's primary since", "!promote")

		book := &story.Book{Shard: "main"}
		book.Decided(time.Now().Add(-time.Hour), story.Primary{Host: "10.0.0.2:5433"}, "", false, nil)
		book.Decided(time.Now().Add(-time.Second), story.Primary{}, "", false, nil)
		book.Decided(time.Now(), story.Primary{Host: "10.0.0.1:5433"}, "", false, nil)
		p.shards[0].set(func(s *fakeShard) { s.row.Stories = book })
		has(t, p.leadsWith(t, "Shard main has failed over to 10.0.0.1:5433"), "50 times", "!does not answer", "!promote")
		time.Sleep(senterrors.RetentionWindow)
		p.isGreen(t)
	})
}

func TestWaitIsBlamedOnItsCause(t *testing.T) {
	t.Parallel()
	full := pgerr.QueryWaitTimeout(time.Second)
	serverIsFull := pgerr.FromServer("FATAL", pgerr.TooManyConnections, "sorry, too many clients already", "", "")
	for _, c := range []struct {
		headline, advice string
		poolSize         int // Four connections are open, and one is logging in.
		stall            lane.WaitDiagnosis
	}{
		{"wait: the pool is held by clients that are idle in transaction", "KILL_CLIENT", 5, lane.WaitDiagnosis{TimeoutError: full}},
		{"wait because logins to the server are slow", "min_pool_size", 20, lane.WaitDiagnosis{TimeoutError: full}},
		{"wait for a server connection: sorry, too many clients already", "max_connections", 20, lane.WaitDiagnosis{TimeoutError: full, LoginError: serverIsFull}},
		{"wait for a server connection: no standby of shard", "prefer-standby", 5, lane.WaitDiagnosis{TimeoutError: pgerr.NoStandby("main", "it lags")}},
	} {
		inProcess(t, "", func(t *testing.T, p *process) {
			p.calm()
			busy(p, "web")
			c.stall.WaitingClients = 3
			c.stall.LongestWait = 2 * time.Second
			p.lanes[0].set(func(l *fakeLanes) {
				l.rows[0].Stall = c.stall
				l.rows[0].Spec.Size = c.poolSize
			})
			p.sendErrors(10, aliceInApp, full)
			has(t, p.leadsWith(t, "Clients of database app "+c.headline), c.advice, "10 times", "!get an error")
		})
	}
}

func TestWaitAtASharedLimitNamesIt(t *testing.T) {
	t.Parallel()
	const ofFleet = "fleet_max_server_connections"
	brief := []frontend.HolderRow{{Pool: app, State: frontend.Active, Held: time.Millisecond}}
	idle := []frontend.HolderRow{{Pool: app, State: frontend.IdleInTransaction, Held: time.Minute, InState: time.Minute}}
	for _, c := range []struct {
		limit            string
		holders          []frontend.HolderRow
		headline, advice string
	}{
		{ofFleet, brief, "wait because " + ofFleet, "SHOW FLEET has"},
		{ofFleet, nil, "wait because " + ofFleet, "SHOW FLEET has"},
		{ofFleet, idle, "wait: the pool is held by", "KILL_CLIENT"},
		{"max_db_connections", brief, "wait because max_db_connections", "!SHOW FLEET has"},
	} {
		inProcess(t, "", func(t *testing.T, p *process) {
			p.calm()
			busy(p, "web")
			for _, s := range p.clients {
				s.mu.Lock()
				s.holders = c.holders
				s.mu.Unlock()
			}
			p.lanes[0].set(func(l *fakeLanes) {
				l.rows[0].Stall = lane.WaitDiagnosis{WaitingClients: 3, LongestWait: 2 * time.Second, TimeoutError: pgerr.QueryWaitTimeout(time.Second), LimitName: c.limit}
				l.rows[0].Spec.Size = 20
			})
			has(t, p.leadsWith(t, "Clients of database app "+c.headline), c.limit+" is reached", "Raise "+c.limit, c.advice,
				"!Raise pool_size", "!quick_pool_size")
		})
	}
}

func TestSuspensionIsReported(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		p.calm()
		ops := p.session("ops")
		p.clients[0].rows = nil
		p.clients[1].rows = nil
		ops.query("SUSPEND")
		p.leadsWith(t, "This process is suspended")
		ops.query("RESUME")
		p.isGreen(t)
	})
}

func TestErrorsOfAFailoverStayPastWhenThePrimaryChangesAgain(t *testing.T) {
	t.Parallel()
	for headline, change := range map[string]func(*shard.Row){
		"Shard main has no primary": losePrimary,
		"A switchover of shard main is under way": func(r *shard.Row) {
			r.View.Elected = ""
			r.View.Why = shard.WhySwitchover
		},
	} {
		inProcess(t, "", func(t *testing.T, p *process) {
			book := &story.Book{Shard: "main"}
			book.Decided(time.Now().Add(-time.Hour), story.Primary{Host: "10.0.0.2:5433"}, "", false, nil)
			book.Decided(time.Now(), story.Primary{}, "", false, nil)
			p.sendErrors(leastRoutineErrors, aliceInApp, pgerr.NotificationsMissed(io.EOF))
			p.sendErrors(1, aliceInApp, pgerr.QueryWaitTimeout(time.Second))
			book.Decided(time.Now().Add(time.Second), story.Primary{Host: "10.0.0.1:5433"}, "", false, nil)

			time.Sleep(errorLasts / 2)
			book.Decided(time.Now(), story.Primary{}, "", false, nil)
			p.calm()
			p.shards[0].set(func(s *fakeShard) {
				s.row.Stories = book
				s.row.View.Since = time.Now()
				change(&s.row)
			})
			has(t, fetch(p, "/", ""), headline, "!get an error")
		})
	}
}

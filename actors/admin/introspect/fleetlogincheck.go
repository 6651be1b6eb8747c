package introspect

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/admin/ask"
	"fencepost/actors/backend"
	"fencepost/internal/auth"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
	"fencepost/internal/safetext"
)

// This file has all members of the fleet test a server login that fails at this member. The other members' open connections prove nothing,
// because a connection outlasts an expired certificate and a change of pg_hba.conf. The other members are not asked if one attempt from
// each of them could lock the account.

// TestLoginVerb asks members to test a ServerLogin, whose fields are the arguments. The answer begins with loginWorks, loginFails or
// loginUnknown. The error text and the LoginFault follow loginFails.
const TestLoginVerb = "TRY LOGIN"

const (
	loginWorks   = "works"
	loginFails   = "fails"
	loginUnknown = "unknown"
)

const (
	// loginTestTimeout limits a test login. A login counts as working only if it succeeds within half of this time, so that a slow server
	// does not seem to work for some members and fail for others.
	loginTestTimeout = 1500 * time.Millisecond
	// The pause between two tests of the same login doubles from minLoginTestInterval up to maxLoginTestInterval.
	minLoginTestInterval = 5 * time.Second
	maxLoginTestInterval = time.Minute
	// maxConcurrentLoginTests limits both the logins that a member asks the fleet to test and the logins that it attempts itself at one
	// time.
	maxConcurrentLoginTests = 4
)

// ServerLogin identifies a login to a PostgreSQL server.
type ServerLogin struct {
	Shard string
	// Host is the host as the settings or a source list it. An empty Host means the shard's first host in the settings.
	Host string
	// Database and User are the names that a client or its pool uses. They are empty for the login of the shard's monitor.
	Database, User string
}

// FailedLoginComparison describes a login that has failed at this member. It lists the other members at which the same login worked or failed at
// the same moment.
type FailedLoginComparison struct {
	ServerLogin
	WorksAt, FailsAt []string
	// Error is the text of the login's error at this member. It is empty if it would say nothing new, or might quote a client's data.
	Error string
	Fault LoginFault
}

// FleetLoginTester runs login tests across the fleet and keeps their results. It is safe for concurrent use.
type FleetLoginTester struct {
	Dialer backend.Dialer
	// ResolveTarget returns the server and the credentials for a login. It returns false unless this member's own settings or sources list
	// both the host and the login.
	ResolveTarget func(ServerLogin) (backend.Target, bool)

	activeAttempts atomic.Int32

	mu        sync.Mutex // guards scheduled and its values; nothing blocks while it is held
	scheduled map[ServerLogin]*scheduledLoginTest
}

type scheduledLoginTest struct {
	next   time.Time
	pause  time.Duration
	result FailedLoginComparison
}

// StartDueTests schedules tests for the first maxConcurrentLoginTests of logins, and starts the tests that are due. It drops the schedules
// and results of all other logins. It does not block.
func (t *FleetLoginTester) StartDueTests(ops Process, logins []ServerLogin) {
	t.mu.Lock()
	defer t.mu.Unlock()
	earlier := t.scheduled
	t.scheduled = map[ServerLogin]*scheduledLoginTest{}
	for _, login := range logins[:min(len(logins), maxConcurrentLoginTests)] {
		w := cmp.Or(earlier[login], &scheduledLoginTest{})
		t.scheduled[login] = w
		if time.Now().Before(w.next) {
			continue
		}
		w.pause = min(max(2*w.pause, minLoginTestInterval), maxLoginTestInterval)
		w.next = time.Now().Add(w.pause)
		guard.Go(guard.LogOnly, func() { // The time limit for the members' answers ends this goroutine.
			result := t.testLocallyThenFleet(ops, login)
			guard.WithLock(&t.mu, func() { w.result = result })
		})
	}
}

// testLocallyThenFleet tries the login at this member first. It has the whole fleet test the login only if that attempt fails, and further
// attempts could not lock the account.
func (t *FleetLoginTester) testLocallyThenFleet(ops Process, login ServerLogin) FailedLoginComparison {
	// This attempt gets extra time, because PAM delays a refusal for longer than loginTestTimeout. If the attempt timed out before the
	// refusal arrived, the wrong password would be sent again.
	own := t.tryLoginWithin(context.Background(), login, 2*loginTestTimeout)
	if own[0] != loginFails {
		return FailedLoginComparison{}
	}
	trial := FailedLoginComparison{ServerLogin: login, Error: own[1], Fault: LoginFault(own[2])}
	target, _ := t.ResolveTarget(login)
	// A pool's password may come from a client that the other members have not seen. They would then hang up without sending a password,
	// and PAM counts that as a failed login.
	othersMayHangUp := login.Database != "" && target.Refusals.SawCleartextPrompt(target.User, target.Database)
	if trial.Fault == LoginFaultPassword || othersMayHangUp {
		return trial
	}
	return testOnAllMembers(ops, login)
}

// testOnAllMembers has every member, including this one, try the login. It returns the zero FailedLoginComparison unless the login fails at this
// member. The login may have begun to work again, and then the success of the other members says nothing.
func testOnAllMembers(ops Process, login ServerLogin) FailedLoginComparison {
	ctx, cancel := context.WithTimeout(context.Background(), ask.LocalTimeout)
	defer cancel()
	// After an error there are no answers, and so there is no result.
	answers, _ := ask.RunOnAllMembers(ctx, ops, 2*loginTestTimeout, TestLoginVerb, login.Shard, login.Host, login.Database, login.User)
	trial := FailedLoginComparison{ServerLogin: login}
	failsHere := false
	for _, a := range answers {
		outcome := slices.Concat(a.Rows...)
		switch {
		case a.IsSelf:
			failsHere = slices.Contains(outcome, loginFails)
			if len(outcome) > 2 {
				trial.Error = outcome[1]
				trial.Fault = LoginFault(outcome[2])
			}
		case slices.Contains(outcome, loginWorks):
			trial.WorksAt = append(trial.WorksAt, a.Member)
		case slices.Contains(outcome, loginFails):
			trial.FailsAt = append(trial.FailsAt, a.Member)
		}
	}
	if !failsHere {
		return FailedLoginComparison{}
	}
	return trial
}

// TryLogin handles a TestLoginVerb request and returns the answer. It blocks for loginTestTimeout at most.
func (t *FleetLoginTester) TryLogin(ctx context.Context, login ServerLogin) (outcome []string) {
	return t.tryLoginWithin(ctx, login, loginTestTimeout)
}

func (t *FleetLoginTester) tryLoginWithin(ctx context.Context, login ServerLogin, limit time.Duration) (outcome []string) {
	defer t.activeAttempts.Add(-1)
	isBusy := t.activeAttempts.Add(1) > maxConcurrentLoginTests
	target, isKnown := t.ResolveTarget(login)
	if isBusy || !isKnown {
		return []string{loginUnknown}
	}
	target.Timeout = limit
	target.Params = map[string]string{"application_name": "fencepost login trial"}
	began := time.Now()
	conn, err := backend.OpenSideConn(ctx, t.Dialer, target)
	if err != nil {
		return failedLoginOutcome(err)
	}
	defer conn.Close()
	if time.Since(began) > loginTestTimeout/2 {
		return []string{loginUnknown}
	}
	return []string{loginWorks}
}

// failedLoginOutcome returns the answer to TestLoginVerb for a failed login. A refusal for too many connections gives loginUnknown, because
// chance decides which members a full server admits.
func failedLoginOutcome(err error) []string {
	refusal, isRefusal := errors.AsType[*pgerr.Error](err)
	if answer, ok := errors.AsType[*pgconn.PgError](err); ok {
		refusal, isRefusal = pgerr.FromServer(pgerr.SeverityFatal, answer.Code, answer.Message, "", ""), true
	}
	switch {
	case isRefusal && refusal.Code == pgerr.TooManyConnections:
		return []string{loginUnknown}
	case isRefusal && refusal.MayContainClientData(), auth.IsPasswordWithheld(err):
		return []string{loginFails, "", string(classifyLoginError(err))}
	}
	return []string{loginFails, safetext.SanitizeLine(err.Error()), string(classifyLoginError(err))}
}

// results returns the latest result for each login that failed its test, in no particular order. t may be nil.
func (t *FleetLoginTester) results() (all []FailedLoginComparison) {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for login, w := range t.scheduled {
		if w.result.ServerLogin == login {
			all = append(all, w.result)
		}
	}
	return all
}

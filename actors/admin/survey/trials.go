package survey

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

// This file has all members try a login that fails at this one. Their open connections prove nothing, because those outlast an expired
// certificate and a new pg_hba.conf. They are not asked if a try from each member could lock the account.

// LoginVerb asks members to try a Login, whose fields are the arguments. The answer is an outcome. A failure adds its error and its LoginFault.
const LoginVerb = "TRY LOGIN"

const (
	loginWorks   = "works"
	loginFails   = "fails"
	loginUnknown = "unknown"
)

const (
	// trialLimit is the time for a login. It counts as working only within half of that, so that a slow server does not divide the members.
	trialLimit = 1500 * time.Millisecond
	// The pause between two trials of a login doubles from firstTrialPause to lastTrialPause.
	firstTrialPause = 5 * time.Second
	lastTrialPause  = time.Minute
	// maxTrials is how many logins a member asks for at a time, and how many it tries at a time.
	maxTrials = 4
)

// Login is one to a server.
type Login struct {
	Shard string
	// Host is as the settings have it. It is empty for the first host.
	Host string
	// Database and User are those of a client, or of its pool. They are empty for the login of the shard's monitor.
	Database, User string
}

// Trial is a Login that has failed at this member, and what became of it at the others at the same moment.
type Trial struct {
	Login
	WorksAt, FailsAt []string
	// Error is this member's. It is empty if it would say nothing new, or might quote a client.
	Error string
	Fault LoginFault
}

// LoginTrials runs trials and keeps their results. It is safe for any goroutine.
type LoginTrials struct {
	Dialer backend.Dialer
	// Target returns false unless this member's own settings or sources have the host and the login.
	Target func(Login) (backend.Target, bool)

	trying atomic.Int32

	mu     sync.Mutex // guards wanted and its values; nothing blocks while it is held
	wanted map[Login]*wantedTrial
}

type wantedTrial struct {
	next   time.Time
	pause  time.Duration
	result Trial
}

// Start begins the trials that are due among the first of these logins, and forgets all others. It does not block.
func (t *LoginTrials) Start(ops Process, logins []Login) {
	t.mu.Lock()
	defer t.mu.Unlock()
	earlier := t.wanted
	t.wanted = map[Login]*wantedTrial{}
	for _, login := range logins[:min(len(logins), maxTrials)] {
		w := cmp.Or(earlier[login], &wantedTrial{})
		t.wanted[login] = w
		if time.Now().Before(w.next) {
			continue
		}
		w.pause = min(max(2*w.pause, firstTrialPause), lastTrialPause)
		w.next = time.Now().Add(w.pause)
		guard.Go(guard.LogOnly, func() { // It ends with the members' time limit.
			result := t.run(ops, login)
			guard.Locked(&t.mu, func() { w.result = result })
		})
	}
}

// run tries the login here before it asks the members.
func (t *LoginTrials) run(ops Process, login Login) Trial {
	// PAM delays a refusal for longer than trialLimit, and a password whose refusal nobody has heard would be sent again.
	own := t.tryWithin(context.Background(), login, 2*trialLimit)
	if own[0] != loginFails {
		return Trial{}
	}
	trial := Trial{Login: login, Error: own[1], Fault: LoginFault(own[2])}
	target, _ := t.Target(login)
	// A pool's password may come from a client that the others have not seen, and PAM counts a login without a password.
	othersMayHangUp := login.Database != "" && target.Refusals.AsksInClearText(target.User, target.Database)
	if trial.Fault == FaultOfPassword || othersMayHangUp {
		return trial
	}
	return runTrial(ops, login)
}

// runTrial returns the zero Trial unless the login has failed here. It may work again, and then the others' success says nothing.
func runTrial(ops Process, login Login) Trial {
	ctx, cancel := context.WithTimeout(context.Background(), ask.Limit)
	defer cancel()
	// After an error there are no answers, and so there is no result.
	answers, _ := ask.Members(ctx, ops, 2*trialLimit, LoginVerb, login.Shard, login.Host, login.Database, login.User)
	trial := Trial{Login: login}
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
		return Trial{}
	}
	return trial
}

// Try answers LoginVerb. It blocks for trialLimit at most.
func (t *LoginTrials) Try(ctx context.Context, login Login) (outcome []string) {
	return t.tryWithin(ctx, login, trialLimit)
}

func (t *LoginTrials) tryWithin(ctx context.Context, login Login, limit time.Duration) (outcome []string) {
	defer t.trying.Add(-1)
	isBusy := t.trying.Add(1) > maxTrials
	target, isKnown := t.Target(login)
	if isBusy || !isKnown {
		return []string{loginUnknown}
	}
	target.Timeout = limit
	target.Params = map[string]string{"application_name": "fencepost login trial"}
	began := time.Now()
	conn, err := backend.OpenSide(ctx, t.Dialer, target)
	if err != nil {
		return outcomeOf(err)
	}
	defer conn.Close()
	if time.Since(began) > trialLimit/2 {
		return []string{loginUnknown}
	}
	return []string{loginWorks}
}

// outcomeOf does not count the refusal of a server that is full, which admits members by chance.
func outcomeOf(err error) []string {
	refusal, isRefusal := errors.AsType[*pgerr.Error](err)
	if answer, ok := errors.AsType[*pgconn.PgError](err); ok {
		refusal, isRefusal = pgerr.FromServer(pgerr.SeverityFatal, answer.Code, answer.Message, "", ""), true
	}
	switch {
	case isRefusal && refusal.Code == pgerr.TooManyConnections:
		return []string{loginUnknown}
	case isRefusal && refusal.MayQuoteData(), auth.IsPasswordWithheld(err):
		return []string{loginFails, "", string(faultOf(err))}
	}
	return []string{loginFails, safetext.Line(err.Error()), string(faultOf(err))}
}

// results are in no order. t may be nil.
func (t *LoginTrials) results() (all []Trial) {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for login, w := range t.wanted {
		if w.result.Login == login {
			all = append(all, w.result)
		}
	}
	return all
}

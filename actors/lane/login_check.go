package lane

import (
	"context"
	"maps"

	"fencepost/actors/backend"
	"fencepost/actors/lane/logincheck"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
)

const loginCheckApplication = "fencepost login check"

// sendIfServerAdmits answers an Attach, or refuses it if the server would no longer accept the client's login (package logincheck).
func (l *Lane) sendIfServerAdmits(m *Attach) {
	hp := l.hostPoolToCheck(m)
	if hp == nil {
		l.root.Send(m.From, &m.answer)
		return
	}
	check, refusal := l.deps.LoginChecks.Admit(hp.poolLogin(), hp)
	if check == nil {
		l.root.Send(m.From, m.answerUnless(refusal))
		return
	}
	root := l.root
	answer := func(refusal *pgerr.Error) { root.Send(m.From, m.answerUnless(refusal)) }
	guard.Go(func(p *guard.Panic) { answer(pgerr.Internal(p).Fatal()) }, func() { answer(check.Wait()) }) // Wait ends within seconds.
}

func (m *Attach) answerUnless(refusal *pgerr.Error) any {
	if refusal != nil {
		return &AttachRefused{Req: m.Req, Err: refusal}
	}
	return &m.answer
}

// hostPoolToCheck returns a host pool with connections that the client could get without a server login, or nil. It prefers one that serves
// the client's target now. The others may serve it after a failover. If the primary denies the pool's own logins, it is checked too, so
// that the client gets the error at its login.
func (l *Lane) hostPoolToCheck(m *Attach) (found *hostPool) {
	opensOwnConnection := l.key.Replication != nil
	if !m.IsServerUser || opensOwnConnection || l.deps.LoginChecks == nil {
		return nil
	}
	for _, hp := range l.hostPools {
		switch {
		case !hp.hasOpenConnections():
		case l.place.Serves(hp.host, m.Target):
			return hp
		case found == nil:
			found = hp
		}
	}
	primaryDeniesLogins := l.write.rejected && pgerr.LoginDenied(l.write.refusal.Code)
	if primaryDeniesLogins && m.Target == ReadWrite && !l.paused {
		return l.write
	}
	return found
}

// hasOpenConnections reports whether the pool has a connection to the host, on any event loop and with any LoginSettings.
func (hp *hostPool) hasOpenConnections() bool {
	return hp.opened() > 0 || hp.machine.Elsewhere.Open > 0 || hp.seat.UsedWithOtherLoginSettings() > 0
}

func (hp *hostPool) poolLogin() logincheck.Login {
	l := hp.lane
	account := logincheck.Account{Host: hp.host, User: l.key.ServerUser, Source: l.spec.Source, Learnt: l.logins.learnt}
	return logincheck.Login{Account: account, Database: l.spec.DBName}
}

// noteLoginAccepted tells the login checks of a connection that has just logged in.
func (e *entry) noteLoginAccepted() {
	l := e.hp.lane
	if l.deps.LoginChecks != nil && l.key.Replication == nil { // pg_hba.conf has other rules for replication.
		l.deps.LoginChecks.NoteAccepted(e.login, e.dialled)
	}
}

// NewLoginAttempt implements logincheck.Pool. The attempt logs in as the pool does, but runs no query.
func (hp *hostPool) NewLoginAttempt() (context.Context, logincheck.Attempt) {
	l := hp.lane
	target := hp.loginTarget()
	target.Params = map[string]string{"application_name": loginCheckApplication}
	maps.Copy(target.Params, l.spec.Params)
	dialer := l.deps.Backend.Dialer
	return l.lifetime, func(ctx context.Context) (outcome logincheck.Outcome) {
		outcome.IsAccepted, outcome.Refusal = backend.CheckLogin(ctx, dialer, target)
		if outcome.Refusal != nil && outcome.Refusal.IsAboutRolePassword() {
			outcome.AlsoRefused = target.Refusals.DatabasesWithRolePassword(target.User)
		}
		return outcome
	}
}

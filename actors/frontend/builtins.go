package frontend

import (
	"time"

	"fencepost/actors/frontend/recovery"
	"fencepost/actors/lane"
	"fencepost/internal/outcome"
	"fencepost/internal/replay"
)

// A health check such as SELECT pg_is_in_recovery() must not be told that it may have committed, even where it cannot be replayed: in
// session mode, for example, or if no new primary comes. Its text shows that it cannot write, unless the database has a function of its
// own with the same name. A server is asked about that. If none answers, Fencepost's copy of the catalog decides.

// builtinsOfTransaction returns nil unless the client's present transaction has used only built-in functions that cannot write.
func (f *Frontend) builtinsOfTransaction() *replay.Builtins {
	l := f.lease
	sent, isKept := l.Journal.Transaction()
	if !isKept || l.Server.HasLostTrack() {
		return nil
	}
	builtins := replay.FindBuiltins(sent, f.preparedText)
	if builtins == nil {
		return nil
	}
	if l.InTransaction() {
		builtins.Outcome = replay.RolledBack
	}
	if known := l.CatalogWatch().Known(f.txBegan); known != nil {
		builtins.AreUnique = !known.HasAnyOf(builtins.Names)
	}
	return builtins
}

func (f *Frontend) preparedText(name []byte) []byte {
	switch {
	case f.hasServerInSessionMode() && f.lease.SessionStatements().MayHaveSQLNames:
		return nil
	case f.hasServerInSessionMode():
		return f.lease.SessionStatements().Find(name).Text
	case f.session.Names == nil:
		return nil
	}
	return f.session.Names.AppendText(nil, name)
}

// mustCheckNames reports whether the client's error waits for a server's word about the names in its request.
func (f *Frontend) mustCheckNames(lost *loss, facts replay.Loss, decision replay.Decision) bool {
	builtins := lost.request.Builtins
	dependsOnNames := decision.Outcome == replay.Unknown && builtins != nil && len(builtins.Names) > 0
	canWait := !facts.Ending && !f.midAnswer && f.scanner.AtBoundary() && !f.Replicates()
	return dependsOnNames && canWait && decision.Action != replay.Prove // a proof checks more than the names
}

// checkNames ends the lease, and waits for a connection on which to check the names. Whatever comes of that, the request fails.
func (f *Frontend) checkNames(lost *loss, decision replay.Decision) {
	l := f.lease
	l.BeforeCheckin()
	lost.postponed = &decision
	f.session.Pins = 0          // what they stood for is gone, and the decision ends the session
	f.attempt.Target = lane.Any // a standby knows the names too, so the client need not wait for a failover
	f.replayRequest(lost, recovery.Plan{Names: lost.request.Builtins.Names})
}

// mayYetCheckNames reports whether the client would get 08007 only because its replay has found no server, and there is no catalog.
func (l *loss) mayYetCheckNames() bool {
	if !l.is(recovering) || l.postponed != nil || l.outcome != replay.Unknown {
		return false
	}
	return l.request.Builtins != nil && !l.request.Builtins.AreUnique
}

// lastChance is how long a request that has waited in vain for a primary waits for any other server.
const lastChance = time.Second

// checkNamesWithoutPrimary sends the refused checkout again, for a standby.
func (f *Frontend) checkNamesWithoutPrimary() {
	lost, c := f.loss, f.attempt
	lost.stopRecovery()
	lost.postponed = &replay.Decision{Action: replay.FailStatement, Reason: replay.NoServer}
	f.req++
	c.Req = f.req
	c.Target = lane.Any
	c.Enqueued = f.Now()
	c.Deadline = c.Enqueued.Add(lastChance)
	f.lane.Send(f.Root, &c.Checkout)
	f.spawnRecovery(recovery.Plan{Names: lost.request.Builtins.Names})
}

// namesChecked hears that the names can only mean built-in objects.
func (f *Frontend) namesChecked() {
	f.loss.request.Builtins.AreUnique = true
	f.giveUpReplay(f.loss.postponed.Reason, "")
}

// ruleOutWrites corrects the outcome of a request that fails for this reason, if it has used only built-in functions.
func (l *loss) ruleOutWrites(reason replay.Reason) {
	builtins := l.request.Builtins
	if builtins == nil || !builtins.AreUnique || l.outcome != replay.Unknown {
		return
	}
	if reason == replay.NotProved && len(builtins.Names) > 0 { // the server knows better than the copy of the catalog
		return
	}
	l.outcome = builtins.Outcome
	if l.commit != nil {
		l.commit.Result = outcome.NotCommitted
	}
}

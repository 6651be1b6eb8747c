package backend

import "fencepost/actors/backend/cleanup"

// cancelForQueryTimeout handles an Interrupt message by cancelling the holder's request, which has exceeded query_timeout. It sends no
// cancel if that could end a commit's wait for a synchronous standby, and so expose a commit that no standby has. Every path sends exactly
// one Interrupted reply.
func (b *Backend) cancelForQueryTimeout(m *Interrupt) {
	reply := func(spared bool) {
		b.system.Root.Send(m.ReplyTo, &Interrupted{Lease: m.Lease, Spared: spared})
	}
	cancel := cancelRequest{holder: m.Holder, isInternal: true, onDone: func() { reply(false) }}
	isStillRunning := func() bool { return b.holding.holder == m.Holder && !b.conversation.AllAnswered() }

	if !m.MayCommit {
		b.startCancel(cancel)
		return
	}
	if !isStillRunning() {
		reply(false)
		return
	}
	b.checkBeforeCancel(cleanup.CancelSafetyCheckParams{Access: m.Access, IsTimedOut: true}, func(verdict cancelVerdict) {
		switch {
		case verdict.stale || !isStillRunning():
			reply(false)
		case !verdict.allowed:
			reply(true)
		default:
			b.startCommitFilter(verdict.hasSyncStandbys)
			b.startCancel(cancel)
		}
	})
}

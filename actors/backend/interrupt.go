package backend

// interrupt carries out an Interrupt: it cancels the holder's request for query_timeout, unless that could expose a commit which no
// standby has. Every path ends with one Interrupted.
func (b *Backend) interrupt(m *Interrupt) {
	reply := func(spared bool) {
		b.system.Root.Send(m.ReplyTo, &Interrupted{Lease: m.Lease, Spared: spared})
	}
	cancel := canceller{holder: m.Holder, isOurs: true, done: func() { reply(false) }}
	isStillRunning := func() bool { return b.holding.holder == m.Holder && !b.conversation.Answered() }

	if !m.MayCommit {
		b.startCancel(cancel)
		return
	}
	if !isStillRunning() {
		reply(false)
		return
	}
	b.checkBeforeCancel(m.Access, 0, func(verdict cancelVerdict) {
		switch {
		case verdict.stale || !isStillRunning():
			reply(false)
		case !verdict.allowed:
			reply(true)
		default:
			b.raiseScreen(verdict.replicated)
			b.startCancel(cancel)
		}
	})
}

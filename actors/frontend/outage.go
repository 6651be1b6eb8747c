package frontend

import (
	"fencepost/actors/backend/prepared"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane/pool"
	"fencepost/internal/catalog"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A client with reads = "lagging" goes on while there is no primary. For that, a standby also does what is otherwise the primary's work: it
// checks the settings of a login, answers a driver's pings and resets, prepares reads, and has its catalog read. The session marks such
// checkouts with OrStandby, and the lane redirects them if it has no primary.

func (f *Frontend) mayLag() bool { return f.reading == reads.Lagging && f.readsMayUseStandbys() }

func (c *client) lagsWithoutPrimary() bool {
	return c.reading == reads.Lagging && c.route.Spec.Shard.View().LacksPrimary()
}

// standbyCouldServe reports whether the stashed request is worth taking to a standby if there is no primary.
func (f *Frontend) standbyCouldServe() bool {
	if f.listening != nil {
		return false
	}
	return f.onlyPreparesReads() || f.surveyStash().isRead || f.onlyTendsSession()
}

// onlyTendsSession reports whether the stashed request is a ping, or changes only settings that can follow the client.
func (f *Frontend) onlyTendsSession() bool {
	r := f.stashedRequest()
	if !r.IsRegular() || r.Len > maxStandbyRequest || r.HasUnreadText() {
		return false
	}
	for i := range r.Statements {
		s := &r.Statements[i]
		if s.Facts.May(pinning) || !sqltext.OnlyTendsSession(f.sessions.reader.StatementText(s)) {
			return false
		}
	}
	return len(r.Statements) > 0
}

func (f *Frontend) surveyStash() surveyedRead {
	return survey(f.sessions.reader, f.stashedRequest(), len(f.conn.Stashed()))
}

// onlyPreparesReads reports whether the stashed request runs nothing and prepares no write.
func (f *Frontend) onlyPreparesReads() bool {
	first := request.UpToFirstAnswer(f.conn.Stashed())
	return len(first) > 0 && request.OnlyPrepares(first) && preparingLen(f.sessions.reader, first) == len(first)
}

// preparingLen returns the length of the whole messages at the front of p that run nothing and prepare no write.
func preparingLen(reader *request.Reader, p []byte) (n int) {
	for {
		m, hasHeader := request.First(p[n:])
		if !hasHeader || !m.IsWhole() || !request.OnlyPrepares(p[n:n+m.Len()]) {
			return n
		}
		if m.Type == wire.MsgParse && (m.IsLong() || reader.ReadText(m).Facts.Kind == sqltext.Write) {
			return n
		}
		n += m.Len()
	}
}

// acceptRedirection is called when the lane has granted a standby's connection in place of the primary's. If the request cannot run
// there, it has the checkout wait for the primary again, and reports false.
func (f *Frontend) acceptRedirection() bool {
	c := f.checkout
	c.forStandby().read = surveyedRead{}
	f.lease.isRedirected = true
	if f.startup != nil {
		return true
	}
	if f.onlyPreparesReads() {
		f.lease.onlyPrepares = true
		return true
	}
	if f.onlyTendsSession() {
		c.standby.read.tendsSession = true
		return true
	}
	read := f.surveyStash()
	c.standby.read = read
	if read.isRead && !(read.isTransaction && f.mode == Statement) {
		why := f.whyReadStays(f.conn.Stashed(), f.stashedRequest(), read)
		if why == 0 {
			return true
		}
		if f.awaitsStandbyCatalog(why) {
			f.requestCatalogIfDue()
			c.OrStandby = true
		}
	}
	f.giveBack(pool.Clean)
	f.waitForPrimary()
	return false
}

// awaitsStandbyCatalog reports whether a verdict may change once the standby's catalog has been read.
func (f *Frontend) awaitsStandbyCatalog(why reads.Reason) bool {
	lacksKnowledge := why == reads.ByText(catalog.NoCatalog) || why == reads.ByText(catalog.Unknown)
	return lacksKnowledge && f.route.Isolation != IsolateText && f.route.Catalog.Standby().Known(f.loop.Now()) == nil
}

// catalogWithoutPrimary returns the best catalog for a time in which the primary's cannot be read, or nil.
func (f *Frontend) catalogWithoutPrimary() *catalog.Catalog {
	if f.reading == reads.Lagging {
		if known := f.route.Catalog.Standby().ForReads(f.loop.Now()); known != nil {
			return known
		}
	}
	return f.route.Catalog.Last()
}

// waitForPrimary takes a redirected checkout back. A read has been counted before.
func (f *Frontend) waitForPrimary() {
	c := f.checkout
	c.Pass = nil
	c.Target = f.target
	f.root.Send(f.lane, &c.Checkout)
}

// relayPreparing takes the client's bytes while a standby only prepares for it. Any other message needs a checkout of its own.
func (f *Frontend) relayPreparing(p []byte) {
	l := f.lease
	tracker := l.backend.Conversation()
	if tracker.Skipping() { // The server runs nothing up to the Sync, which ends the lease.
		f.conn.Stash(f.relay(p))
		return
	}
	if n := preparingLen(f.sessions.reader, p); n > 0 {
		unsent := f.relay(p[:n])
		if f.phase != phase.Ended {
			f.conn.Stash(p[n-len(unsent):])
			f.stashPending = f.stashPending || len(unsent) == 0
		}
		return
	}
	f.conn.Stash(p)
	switch {
	case len(p) < wire.HeaderSize:
	case tracker.Answered():
		f.syncBeforeRead()
	default:
		l.awaitsAnswers = true
		l.backend.Write(prepared.AppendFlush(nil))
	}
}

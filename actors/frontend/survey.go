package frontend

import (
	"fencepost/actors/backend/prepared"
	"fencepost/actors/barrier"
	"fencepost/actors/lane"
	"fencepost/internal/catalog"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// This file decides whether a request is a read that a standby may serve. standby.go takes it there.
//
// A reads.Reason says why a read stays on the primary. The value 0 means that nothing speaks against a standby.

// maxStandbyRequest bounds such a request, because it is kept for the primary while a standby has it.
const maxStandbyRequest = 1 << 20

// surveyedRead is what a request outside a transaction is, as far as the choice of its server goes.
type surveyedRead struct {
	// isRead says that the request runs a SELECT, VALUES, TABLE or WITH first, or begins a READ ONLY transaction. The other fields
	// count only then.
	isRead bool
	// isTransaction says that it is the latter, at this level of isolation. isOnlyBegin says that it has nothing but that BEGIN.
	isTransaction bool
	isOnlyBegin   bool
	isolation     sqltext.Isolation
	// asksForStandby says that the text with the BEGIN has the comment for that.
	asksForStandby bool
	// tendsSession is set only for a request that a standby runs because there is no primary. See onlyTendsSession.
	tendsSession bool
	// against is what the request's own form says against a standby.
	against reads.Reason
}

// readsMayUseStandbys reports whether the settings let this client's reads go to standbys.
func (f *Frontend) readsMayUseStandbys() bool {
	return f.reading != reads.Primary && f.target == lane.ReadWrite && !f.session.inSessionMode
}

// survey looks at a request. received is the number of bytes that the client has sent from its beginning on.
func survey(reader *request.Reader, r *request.Request, received int) (read surveyedRead) {
	if len(r.Statements) == 0 {
		return read
	}
	first := &r.Statements[0]
	if first.MayOpenTransaction() {
		course := courseOf(reader, first)
		read.isTransaction = course.Begins && course.Beginning.ReadOnly
		read.isolation = course.Beginning.Isolation
		read.asksForStandby = course.Standby
	}
	read.isRead = read.isTransaction || r.BeginsWithRead()
	if read.isTransaction {
		read.isOnlyBegin = len(r.Statements) == 1 && first.Facts.Statements == 1
		read.against = unfitForStandby(reader, r)
	}
	// Whatever follows a single read may write. Inside a transaction, the requests that follow are checked as they come.
	isFollowed := !read.isTransaction && (len(r.Statements) > 1 || r.Len < received)
	cannotBeKept := !r.IsRegular() || r.Len > maxStandbyRequest
	if read.against == 0 && (isFollowed || cannotBeKept) {
		read.against = reads.Pipeline
	}
	return read
}

// awaitsRestOfRead reports whether p may be the first part of a read. Its server is chosen when the rest has arrived.
func (f *Frontend) awaitsRestOfRead(p []byte) bool {
	return request.IsStillArriving(p) && f.sessions.reader.Read(p, f.session.prepared(), nil).MayBecomeRead()
}

// maxResetsBeforeRead bounds how many requests readFollowsReset looks past, because each of them then takes a round trip of its own.
const maxResetsBeforeRead = 4

// readFollowsReset reports whether p has requests such as DISCARD ALL, of which r is the first, and then a read. Npgsql sends that for
// every connection that it takes from its pool. The read waits until the reset's lease is over, and so gets a checkout of its own.
func (f *Frontend) readFollowsReset(p []byte, r *request.Request) bool {
	if len(f.route.Spec.Shard.View().Standbys) == 0 {
		return false
	}
	for range maxResetsBeforeRead {
		if !r.OnlyPreparesSession() {
			return false
		}
		p = p[r.Len:]
		r = f.sessions.reader.Read(p, f.session.prepared(), nil)
		read := survey(f.sessions.reader, r, len(p))
		if read.isRead && read.against == 0 {
			return true
		}
		if request.IsStillArriving(p) {
			return r.MayBecomeRead()
		}
	}
	return false
}

func courseOf(reader *request.Reader, s *request.Statement) sqltext.Course {
	return sqltext.ReadCourse(reader.StatementText(s), s.Facts)
}

// unfitForStandby says why no standby may run a request that begins a READ ONLY transaction, or is part of one.
func unfitForStandby(reader *request.Reader, r *request.Request) reads.Reason {
	hasEnded := false
	for i := range r.Statements {
		s := &r.Statements[i]
		course := courseOf(reader, s)
		switch {
		case hasEnded || course.Outlives: // something runs after the transaction's end
			return reads.Pipeline
		case course.Locks:
			return reads.ByText(catalog.Locks)
		case course.Shares:
			return reads.ByText(catalog.Server)
		case s.Facts.May(pinning):
			return reads.Pinned
		case course.Primary:
			return reads.ByText(catalog.Asked)
		}
		hasEnded = course.Ends
	}
	return 0
}

// seeksStandby reports whether a standby should be sought for the request r, which was read from p and has the survey read. It
// counts a read that stays.
func (f *Frontend) seeksStandby(p []byte, r *request.Request, read surveyedRead) bool {
	if !read.isRead || read.isTransaction && f.mode == Statement {
		return false
	}
	why := f.whyReadStays(p, r, read)
	if why == 0 && f.listening != nil {
		why = reads.Pinned
	}
	if why != 0 {
		f.stats.Reads.Stays(why)
	}
	return why == 0
}

// whyReadStays says why a read stays on the primary, as far as that is known without asking the barrier.
func (f *Frontend) whyReadStays(p []byte, r *request.Request, read surveyedRead) reads.Reason {
	view := f.route.Spec.Shard.View()
	switch {
	case view.Static || len(view.Standbys) == 0:
		return reads.NoStandby
	case read.against != 0:
		return read.against
	case f.session.reset != nil:
		return reads.Pinned
	case f.session.defaultIsolation() == sqltext.Serializable, read.isolation == sqltext.Serializable:
		return reads.Serializable
	case !read.isTransaction:
		if why := f.verdictOfCatalog(&r.Statements[0], view.Elected != "" && !view.LacksPrimary()); why != 0 {
			return why
		}
	default:
		why := f.judgeFirstRequest(p, r, read)
		if why != 0 {
			return why
		}
	}
	if f.reading == reads.Lagging {
		return 0
	}
	if recent, found := f.standbyReads.recentRefusals[f.route.Barrier]; found && f.loop.Now().Before(recent.until) {
		return recent.why
	}
	return barrier.Against(view)
}

// verdictOfCatalog says whether a standby would answer a statement as the primary does, by the primary's catalog.
func (f *Frontend) verdictOfCatalog(s *request.Statement, hasPrimary bool) reads.Reason {
	if f.route.Isolation == IsolateText {
		return reads.ByText(catalog.NoCatalog)
	}
	watch, chooser, now := f.route.Catalog, &f.standbyReads.chooser, f.loop.Now()
	known := watch.ForReads(now)
	if known == nil && !hasPrimary { // then nobody can change the catalog either
		known = f.catalogWithoutPrimary()
	}
	chooser.Advance(now)
	var verdict catalog.Reason
	if s.Text != nil {
		verdict = chooser.Choose(known, s.Text)
	} else {
		verdict = prepared.Choose(f.session.names, chooser, known, s.Name)
	}
	// Only a lease of the primary has its catalog read. So when that is due, this read goes there.
	if verdict == catalog.Anywhere && hasPrimary && watch.Due(now) {
		return reads.Looking
	}
	return reads.ByText(verdict)
}

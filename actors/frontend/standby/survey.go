package standby

import (
	"cmp"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/barrier"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/internal/catalog"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file decides whether a request is a read that a standby may serve.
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
	// These are set only for a request that a standby runs because there is no primary. See PlanRedirection.
	isRedirected, onlyPrepares, tendsSession bool
	// against is what the request's own form says against a standby.
	against reads.Reason
}

// MayUseStandbys reports whether the settings let a client's reads go to standbys.
func MayUseStandbys(c *client.Client, session *client.State) bool {
	return c.Reading != reads.Primary && c.Target == lane.ReadWrite && !session.InSessionMode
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

// AwaitsRestOfRead reports whether p may be the first part of a read. Its server is chosen when the rest has arrived.
func AwaitsRestOfRead(c *client.Client, session *client.State, p []byte) bool {
	return request.IsStillArriving(p) && c.Reader.Read(p, session.Prepared(), nil).MayBecomeRead()
}

// maxResetsBeforeRead bounds how many requests readFollowsReset looks past, because each of them then takes a round trip of its own.
const maxResetsBeforeRead = 4

// readFollowsReset reports whether p has requests such as DISCARD ALL, of which r is the first, and then a read. Npgsql sends that for
// every connection that it takes from its pool. The read waits until the reset's lease is over, and so gets a checkout of its own.
func (pl *Planner) readFollowsReset(p []byte, r *request.Request) bool {
	if len(pl.Route.Spec.Shard.View().Standbys) == 0 {
		return false
	}
	for range maxResetsBeforeRead {
		if !r.OnlyPreparesSession() {
			return false
		}
		p = p[r.Len:]
		r = pl.Reader.Read(p, pl.Session.Prepared(), nil)
		read := survey(pl.Reader, r, len(p))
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
		case s.Facts.May(relay.Pinning):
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
func (pl *Planner) seeksStandby(p []byte, r *request.Request, read surveyedRead) bool {
	if !read.isRead || read.isTransaction && pl.Mode == shared.Statement {
		return false
	}
	why := pl.whyReadStays(p, r, read)
	if why == 0 && pl.Listens {
		why = reads.Pinned
	}
	if why != 0 {
		pl.Stats.Reads.Stays(why)
	}
	return why == 0
}

// whyReadStays says why a read stays on the primary, as far as that is known without asking the barrier.
func (pl *Planner) whyReadStays(p []byte, r *request.Request, read surveyedRead) reads.Reason {
	pl.Plan.usedDefaults = pl.Plan.usedDefaults[:0]
	view := pl.Route.Spec.Shard.View()
	switch {
	case view.Static || len(view.Standbys) == 0:
		return reads.NoStandby
	case read.against != 0:
		return read.against
	case pl.Resets:
		return reads.Pinned
	case pl.Session.DefaultIsolation() == sqltext.Serializable, read.isolation == sqltext.Serializable:
		return reads.Serializable
	case !read.isTransaction:
		if why := pl.verdictOfCatalog(&r.Statements[0], view.Elected != "" && !view.LacksPrimary()); why != 0 {
			return why
		}
	default:
		why := pl.judgeFirstRequest(p, r, read)
		if why != 0 {
			return why
		}
	}
	if pl.Reading == reads.Lagging {
		return whyUndescribed(pl.Client, pl.Session, p, r)
	}
	if refusal, found := pl.Recent.recentRefusals[pl.Route.Barrier]; found && pl.Loop.Now().Before(refusal.until) {
		return refusal.why
	}
	return barrier.Against(view)
}

// whyUndescribed keeps a request from a lagging standby, whose columns may be older, if the client may decode its rows by a description
// that is no longer kept. r was read from p.
func whyUndescribed(c *client.Client, session *client.State, p []byte, r *request.Request) reads.Reason {
	if c.Reading != reads.Lagging || !session.Names.HasForgottenDescriptions() {
		return 0
	}
	for m := range wire.Messages(p[:cmp.Or(r.Len, len(p))]) {
		if m.Type == wire.MsgQuery || m.Type == wire.MsgDescribe { // The standby describes the rows itself.
			return 0
		}
	}
	for i := range r.Statements {
		s := &r.Statements[i]
		if s.Facts.Kind == sqltext.Select && session.Names.LacksDescription(s.Name, s.Text) {
			return reads.Undescribed
		}
	}
	return 0
}

// verdictOfCatalog says whether a standby would answer a statement as the primary does, by the primary's catalog.
func (pl *Planner) verdictOfCatalog(s *request.Statement, hasPrimary bool) reads.Reason {
	if pl.Route.Isolation == shared.IsolateText {
		return reads.ByText(catalog.NoCatalog)
	}
	watch, chooser, now := pl.Route.Catalog, &pl.Recent.chooser, pl.Loop.Now()
	known := watch.ForReads(pl.Now())
	if known == nil && !hasPrimary { // then nobody can change the catalog either
		known = pl.catalogWithoutPrimary()
	}
	chooser.Advance(now)
	var verdict catalog.Reason
	if s.Text != nil {
		verdict = chooser.Choose(known, s.Text)
	} else {
		verdict = prepared.Choose(pl.Session.Names, chooser, known, s.Name)
	}
	if verdict == catalog.CustomSetting {
		if why := pl.noteCustomSettings(chooser.CustomSettings(known, pl.Reader.StatementText(s)), nil); why != 0 {
			return why
		}
		verdict = catalog.Anywhere
	}
	// Only a lease of the primary has its catalog read. So when that is due, this read goes there.
	if verdict == catalog.Anywhere && hasPrimary && watch.Due(pl.Now()) {
		return reads.Looking
	}
	return reads.ByText(verdict)
}

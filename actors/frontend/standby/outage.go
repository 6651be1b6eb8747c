package standby

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A client with reads = "lagging" goes on while there is no primary. For that, a standby also does what is otherwise the primary's work: it
// checks the settings of a login, answers a driver's pings and resets, prepares reads, and has its catalog read.

// lagsWithoutPrimary reports whether that is the case now.
func lagsWithoutPrimary(c *client.Client) bool {
	return c.Reading == reads.Lagging && c.Route.Spec.Shard.View().LacksPrimary()
}

// StandbyCouldServe reports whether the stashed request is worth taking to a standby if there is no primary.
func (pl *Planner) StandbyCouldServe() bool {
	if pl.Listens {
		return false
	}
	return pl.onlyPreparesReads() || pl.surveyStash().isRead || pl.onlyTendsSession()
}

// onlyTendsSession reports whether the stashed request is a ping, or changes only settings that can follow the client.
func (pl *Planner) onlyTendsSession() bool {
	r := pl.readStash()
	if !r.IsRegular() || r.Len > maxStandbyRequest || r.HasUnreadText() {
		return false
	}
	for i := range r.Statements {
		s := &r.Statements[i]
		if s.Facts.May(relay.Pinning) || !sqltext.OnlyTendsSession(pl.Reader.StatementText(s)) {
			return false
		}
	}
	return len(r.Statements) > 0
}

func (pl *Planner) surveyStash() surveyedRead {
	return survey(pl.Reader, pl.readStash(), len(pl.Conn.Stashed()))
}

// onlyPreparesReads reports whether the stashed request runs nothing and prepares no write.
func (pl *Planner) onlyPreparesReads() bool {
	first := request.UpToFirstAnswer(pl.Conn.Stashed())
	return len(first) > 0 && request.OnlyPrepares(first) && PreparingLen(pl.Reader, first) == len(first)
}

// PreparingLen returns the length of the whole messages at the front of p that run nothing and prepare no write.
func PreparingLen(reader *request.Reader, p []byte) (n int) {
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

// awaitsStandbyCatalog reports whether a verdict may change once the standby's catalog has been read.
func (pl *Planner) awaitsStandbyCatalog(why reads.Reason) bool {
	lacksKnowledge := why == reads.ByText(catalog.NoCatalog) || why == reads.ByText(catalog.Unknown)
	return lacksKnowledge && pl.Route.Isolation != shared.IsolateText && pl.Route.Catalog.Standby().Known(pl.Now()) == nil
}

// catalogWithoutPrimary returns the best catalog for a time in which the primary's cannot be read, or nil.
func (pl *Planner) catalogWithoutPrimary() *catalog.Catalog {
	if pl.Reading == reads.Lagging {
		if known := pl.Route.Catalog.Standby().ForReads(pl.Now()); known != nil {
			return known
		}
	}
	return pl.Route.Catalog.Last()
}

func (pl *Planner) readStash() *request.Request {
	return pl.Reader.Read(pl.Conn.Stashed(), pl.Session.Prepared(), nil)
}

// PlanRedirection decides about the stashed request when the lane has granted a standby's connection in place of the primary's. isLogin
// says that only the settings of a login are to be checked. If the request cannot run there, awaitsCatalog says whether that may change.
func (pl *Planner) PlanRedirection(isLogin bool) (canRun, awaitsCatalog bool) {
	read := &pl.Plan.read
	*read = surveyedRead{}
	pl.Plan.usedDefaults = nil
	switch {
	case isLogin:
	case pl.onlyPreparesReads():
		read.onlyPrepares = true
	case pl.onlyTendsSession():
		read.tendsSession = true
	default:
		*read = pl.surveyStash()
		if !read.isRead || read.isTransaction && pl.Mode == shared.Statement {
			return false, false
		}
		if why := pl.whyReadStays(pl.Conn.Stashed(), pl.readStash(), *read); why != 0 {
			return false, pl.awaitsStandbyCatalog(why)
		}
	}
	read.isRedirected = true
	return true, false
}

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

// A client with reads = "lagging" keeps working while there is no primary. A standby then also does work that is otherwise the primary's:
// it checks the settings of a login, answers a driver's pings and resets, prepares reads, and provides the catalog.

// AllowsLaggingReads reports whether a client has reads = "lagging" and may use standbys. The session then sets OrStandby in the checkouts
// for its login, and for requests that pass IsRequestFitForStandby. The lane redirects those checkouts to a standby while there is no primary.
func AllowsLaggingReads(c *client.Client, session *client.SessionState) bool {
	return c.ReadMode == reads.ModeLagging && MayUseStandbys(c, session)
}

// lagsWithoutPrimary reports whether a client has reads = "lagging" and its shard currently lacks a primary.
func lagsWithoutPrimary(c *client.Client) bool {
	return c.ReadMode == reads.ModeLagging && c.Route.Spec.Shard.View().LacksPrimary()
}

// IsRequestFitForStandby reports whether the stashed request is worth taking to a standby if there is no primary. That is so if the request
// reads, only prepares reads, or is a ping or a reset of settings. It is never so for a client that listens on channels.
func (pl *Router) IsRequestFitForStandby() bool {
	if pl.HasListenChannels {
		return false
	}
	return pl.onlyPreparesReads() || pl.classifyStash().isRead || pl.isPingOrReset()
}

// isPingOrReset reports whether the stashed request is a ping, or changes only settings that can move with the client to another
// connection.
func (pl *Router) isPingOrReset() bool {
	r := pl.readStash()
	if !r.IsCompleteAndWellFormed() || r.Len > maxStandbyRequestBytes || r.HasUnanalysedSQL() {
		return false
	}
	for i := range r.Statements {
		s := &r.Statements[i]
		if s.Facts.MayAffectSession(relay.PinningEffects) || !sqltext.IsSessionUpkeepOnly(pl.Reader.StatementText(s)) {
			return false
		}
	}
	return len(r.Statements) > 0
}

func (pl *Router) classifyStash() readClassification {
	return classifyRequest(pl.Reader, pl.readStash(), len(pl.Conn.Stashed()))
}

// onlyPreparesReads reports whether the stashed request runs nothing and prepares no write.
func (pl *Router) onlyPreparesReads() bool {
	first := request.UpToFirstFlushPoint(pl.Conn.Stashed())
	return len(first) > 0 && request.OnlyPrepares(first) && PrepareOnlyPrefixLen(pl.Reader, first) == len(first)
}

// PrepareOnlyPrefixLen returns the length of the whole messages at the front of p that run nothing and prepare no write.
func PrepareOnlyPrefixLen(reader *request.Reader, p []byte) (n int) {
	for {
		m, hasHeader := request.FirstMessage(p[n:])
		if !hasHeader || !m.IsComplete() || !request.OnlyPrepares(p[n:n+m.Len()]) {
			return n
		}
		if m.Type == wire.MsgParse && (m.IsTooLongToAnalyse() || reader.AnalyseSQL(m).Facts.Kind == sqltext.KindOther) {
			return n
		}
		n += m.Len()
	}
}

// awaitsStandbyCatalog reports whether the given reason for needing the primary may disappear once the standby's catalog has been read.
func (pl *Router) awaitsStandbyCatalog(why reads.ServedByPrimaryReason) bool {
	lacksKnowledge := why == reads.FromCatalogReason(catalog.NoCatalog) || why == reads.FromCatalogReason(catalog.UsesUnknownObject)
	return lacksKnowledge && pl.Route.SessionIsolation != shared.IsolateBySQLText && pl.Route.CatalogWatch.ForStandbys().CurrentCatalog(pl.Now()) == nil
}

// catalogWithoutPrimary returns the best available catalog while the primary's catalog cannot be read, or nil if there is none.
func (pl *Router) catalogWithoutPrimary() *catalog.Catalog {
	if pl.ReadMode == reads.ModeLagging {
		if known := pl.Route.CatalogWatch.ForStandbys().CurrentWithStandbySafety(pl.Now()); known != nil {
			return known
		}
	}
	return pl.Route.CatalogWatch.LatestCatalog()
}

func (pl *Router) readStash() *request.Request {
	return pl.Reader.Read(pl.Conn.Stashed(), pl.Session.PreparedLookup(), nil)
}

// planWithoutPrimary decides whether the stashed request can run on a standby's connection that the lane has granted in place of the
// primary's. isLogin says that only the settings of a login are to be checked. If the request cannot run there, awaitsCatalog says whether
// reading the standby's catalog may change that.
func (pl *Router) planWithoutPrimary(isLogin bool) (canRun, awaitsCatalog bool) {
	read := &pl.Plan.read
	*read = readClassification{}
	pl.Plan.usedCustomDefaults = nil
	switch {
	case isLogin:
	case pl.onlyPreparesReads():
		read.onlyPrepares = true
	case pl.isPingOrReset():
		read.isPingOrReset = true
	default:
		*read = pl.classifyStash()
		if !read.isRead || read.isTransaction && pl.Mode == shared.StatementMode {
			return false, false
		}
		if why := pl.whyReadNeedsPrimary(pl.Conn.Stashed(), pl.readStash(), *read); why != 0 {
			return false, pl.awaitsStandbyCatalog(why)
		}
	}
	read.isRedirected = true
	return true, false
}

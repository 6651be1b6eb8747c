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
// A reads.ServedByPrimaryReason says why a read stays on the primary. The value 0 means that a standby may serve the read.

// maxStandbyRequestBytes bounds a request that goes to a standby, because the request is kept in case the primary must take it over. The
// later requests of a transaction that stays on its standby may be longer.
const maxStandbyRequestBytes = 1 << 20

// readClassification has the properties of a request outside a transaction that matter for the choice of its server.
type readClassification struct {
	// isRead says that the request's first statement is a SELECT, VALUES, TABLE or WITH, or begins a READ ONLY transaction. The other
	// fields, except those for planWithoutPrimary, are meaningful only if it is set.
	isRead bool
	// isTransaction says that the request begins a READ ONLY transaction, whose level is in isolation. isOnlyBegin says that the request
	// has nothing but that BEGIN.
	isTransaction bool
	isOnlyBegin   bool
	isolation     sqltext.Isolation
	// asksForStandby says that the text with the BEGIN has an SQL comment that asks for a standby.
	asksForStandby bool
	// These are set only for a request that a standby runs because there is no primary. See planWithoutPrimary.
	isRedirected, onlyPrepares, isPingOrReset bool
	// primaryReason is why the request's own form rules out a standby, or 0.
	primaryReason reads.ServedByPrimaryReason
}

// MayUseStandbys reports whether the settings let a client's reads go to standbys.
func MayUseStandbys(c *client.Client, session *client.SessionState) bool {
	return c.ReadMode != reads.ModePrimary && c.Target == lane.ReadWrite && !session.InSessionMode
}

// classifyRequest classifies the request r. The parameter received is the number of bytes that the client has sent from the beginning of r
// on.
func classifyRequest(reader *request.Reader, r *request.Request, received int) (read readClassification) {
	if len(r.Statements) == 0 {
		return read
	}
	first := &r.Statements[0]
	if first.MayOpenTransaction() {
		course := readOnlyTxnFactsOf(reader, first)
		read.isTransaction = course.StartsWithBegin && course.BeginOptions.ReadOnly
		read.isolation = course.BeginOptions.Isolation
		read.asksForStandby = course.AsksForStandby
	}
	read.isRead = read.isTransaction || r.StartsWithSelect()
	if read.isTransaction {
		read.isOnlyBegin = len(r.Statements) == 1 && first.Facts.StatementCount == 1
		read.primaryReason = whyUnfitForStandby(reader, r)
	}
	// Whatever follows a single read may write. Inside a transaction, the requests that follow are checked as they come.
	isFollowed := !read.isTransaction && (len(r.Statements) > 1 || r.Len < received)
	cannotBeKept := !r.IsCompleteAndWellFormed() || r.Len > maxStandbyRequestBytes
	if read.primaryReason == 0 && (isFollowed || cannotBeKept) {
		read.primaryReason = reads.PipelinedRequest
	}
	return read
}

// AwaitsRestOfRead reports whether p may be the first part of a read. Its server is chosen when the rest has arrived.
func AwaitsRestOfRead(c *client.Client, session *client.SessionState, p []byte) bool {
	return request.ClientWillSendMoreUnprompted(p) && c.Reader.Read(p, session.PreparedLookup(), nil).MayStartWithSelect()
}

// maxResetsBeforeRead bounds how many reset requests readFollowsReset skips, because each of them then takes a separate round trip.
const maxResetsBeforeRead = 4

// readFollowsReset reports whether p has requests such as DISCARD ALL, of which r is the first, and then a read. Npgsql sends that sequence
// for every connection that it takes from its pool. The read waits until the reset's lease is over, and so gets a checkout of its own.
func (pl *Router) readFollowsReset(p []byte, r *request.Request) bool {
	if len(pl.Route.Spec.Shard.View().Standbys) == 0 {
		return false
	}
	for range maxResetsBeforeRead {
		if !r.OnlySetsOrResetsSession() {
			return false
		}
		p = p[r.Len:]
		r = pl.Reader.Read(p, pl.Session.PreparedLookup(), nil)
		read := classifyRequest(pl.Reader, r, len(p))
		if read.isRead && read.primaryReason == 0 {
			return true
		}
		if request.ClientWillSendMoreUnprompted(p) {
			return r.MayStartWithSelect()
		}
	}
	return false
}

func readOnlyTxnFactsOf(reader *request.Reader, s *request.Statement) sqltext.ReadOnlyTxnFacts {
	return sqltext.AnalyzeReadOnlyTxn(reader.StatementText(s), s.Facts)
}

// whyUnfitForStandby says why no standby may run a request that begins a READ ONLY transaction, or is part of one.
func whyUnfitForStandby(reader *request.Reader, r *request.Request) reads.ServedByPrimaryReason {
	hasEnded := false
	for i := range r.Statements {
		s := &r.Statements[i]
		course := readOnlyTxnFactsOf(reader, s)
		switch {
		case hasEnded || course.ContinuesAfterTxn: // something runs after the transaction's end
			return reads.PipelinedRequest
		case course.TakesAdvisoryLock:
			return reads.FromCatalogReason(catalog.AcquiresLocks)
		case course.SharesSnapshot:
			return reads.FromCatalogReason(catalog.ReadsServerState)
		case s.Facts.MayAffectSession(relay.PinningEffects):
			return reads.ClientPinned
		case course.WantsPrimary:
			return reads.FromCatalogReason(catalog.PrimaryHintComment)
		}
		hasEnded = course.EndsTxn
	}
	return 0
}

// shouldRouteToStandby reports whether to look for a standby for the request r, which was parsed from p and has the given classification.
// If a read stays on the primary, it counts that in the statistics.
func (pl *Router) shouldRouteToStandby(p []byte, r *request.Request, read readClassification) bool {
	if !read.isRead || read.isTransaction && pl.Mode == shared.StatementMode {
		return false
	}
	why := pl.whyReadNeedsPrimary(p, r, read)
	if why == 0 && pl.HasListenChannels {
		why = reads.ClientPinned
	}
	if why != 0 {
		pl.Stats.Reads.CountOnPrimary(why)
	}
	return why == 0
}

// whyReadNeedsPrimary says why a read stays on the primary, as far as that is known without asking the barrier.
func (pl *Router) whyReadNeedsPrimary(p []byte, r *request.Request, read readClassification) reads.ServedByPrimaryReason {
	pl.Plan.usedCustomDefaults = pl.Plan.usedCustomDefaults[:0]
	view := pl.Route.Spec.Shard.View()
	switch {
	case view.Static || len(view.Standbys) == 0:
		return reads.NoStandby
	case read.primaryReason != 0:
		return read.primaryReason
	case pl.HasResetFeature:
		return reads.ClientPinned
	case pl.Session.DefaultIsolation() == sqltext.Serializable, read.isolation == sqltext.Serializable:
		return reads.Serializable
	case !read.isTransaction:
		if why := pl.whyStatementNeedsPrimary(&r.Statements[0], view.Elected != "" && !view.LacksPrimary()); why != 0 {
			return why
		}
	default:
		why := pl.checkFirstRequest(p, r, read)
		if why != 0 {
			return why
		}
	}
	if pl.ReadMode == reads.ModeLagging {
		return whyRowDescriptionMissing(pl.Client, pl.Session, p, r)
	}
	if refusal, found := pl.Cache.barrierRefusals[pl.Route.Barrier]; found && pl.Loop.Now().Before(refusal.until) {
		return refusal.why
	}
	return barrier.WhyNoFreshStandby(view)
}

// whyRowDescriptionMissing returns a reason to keep the request r on the primary, or 0. It applies if the client accepts lagging standbys,
// and may decode the rows with an earlier RowDescription that Fencepost no longer keeps. The standby's columns may be older than that
// description. r was read from p.
func whyRowDescriptionMissing(c *client.Client, session *client.SessionState, p []byte, r *request.Request) reads.ServedByPrimaryReason {
	if c.ReadMode != reads.ModeLagging || !session.PreparedNames.HasEvictedDescriptions() {
		return 0
	}
	for m := range wire.Messages(p[:cmp.Or(r.Len, len(p))]) {
		if m.Type == wire.MsgQuery || m.Type == wire.MsgDescribe { // The standby describes the rows itself.
			return 0
		}
	}
	for i := range r.Statements {
		s := &r.Statements[i]
		if s.Facts.Kind == sqltext.KindSelect && session.PreparedNames.LacksDescription(s.Name, s.Text) {
			return reads.RowDescriptionMissing
		}
	}
	return 0
}

// whyStatementNeedsPrimary returns why a standby might answer a statement differently from the primary, or 0 if a standby may run it. It
// judges by the primary's catalog. If that is not current and there is no primary, it uses the best catalog available.
//
// Even a standby-safe statement goes to the primary when a refresh is due, either of the catalog or of the default values that Fencepost
// has read for custom settings.
func (pl *Router) whyStatementNeedsPrimary(s *request.Statement, hasPrimary bool) reads.ServedByPrimaryReason {
	if pl.Route.SessionIsolation == shared.IsolateBySQLText {
		return reads.FromCatalogReason(catalog.NoCatalog)
	}
	watch, chooser, now := pl.Route.CatalogWatch, &pl.Cache.classifier, pl.Loop.Now()
	known := watch.CurrentWithStandbySafety(pl.Now())
	if known == nil && !hasPrimary { // Without a primary, nobody can change the catalog either.
		known = pl.catalogWithoutPrimary()
	}
	chooser.ExpireRefusals(now)
	var verdict catalog.NeedsPrimaryReason
	if s.Text != nil {
		verdict = chooser.Classify(known, s.Text)
	} else {
		verdict = prepared.WhyNotStandbySafe(pl.Session.PreparedNames, chooser, known, s.Name)
	}
	if verdict == catalog.ReadsCustomSetting {
		if why := pl.noteCustomSettings(chooser.CustomSettingsReadBy(known, pl.Reader.StatementText(s)), nil); why != 0 {
			return why
		}
		verdict = catalog.StandbySafe
	}
	// The primary's catalog is refreshed only during a lease on the primary. So this read goes to the primary when a refresh is due.
	if verdict == catalog.StandbySafe && hasPrimary && watch.IsFetchDue(pl.Now()) {
		return reads.CatalogRefreshDue
	}
	return reads.FromCatalogReason(verdict)
}

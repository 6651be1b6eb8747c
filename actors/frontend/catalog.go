package frontend

import (
	"errors"
	"strconv"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// The catalog says what a database's functions and triggers can do to a session. It has no connection of its own: a session reads it on
// the connection that it holds. A session that finds the catalog out of date reads it before its request, and other sessions wait for
// that. One that finds it merely getting old reads it after its transaction, and nobody waits.

const (
	// maxCatalogBytes bounds the server's answers to one query for the catalog.
	maxCatalogBytes = 256 << 20
	// maxAnalysedOnLoop is the size of answers from which they are analysed off the event loop.
	maxAnalysedOnLoop = 32 << 10
	// catalogPollInterval is how often a session checks whether another has finished reading the catalog.
	catalogPollInterval = 2 * time.Millisecond
)

var (
	errCatalogReadDropped = errors.New("its session or its server connection ended")
	errAnalysisFailed     = errors.New("internal error in the analysis of the catalog")
)

// watchFor returns the watch of the catalog on the server that b leads to. Standbys have one of their own, since they may lag.
func (r *Route) watchFor(b *backend.Backend) *watch.Watch {
	if b.Writes() {
		return r.Catalog
	}
	return r.Catalog.Standby()
}

func (l *lease) catalogWatch() *watch.Watch { return l.route.watchFor(l.backend) }

func (l *lease) catalogIsCurrent() bool { return l.catalogWatch().Known(l.loop.Now()) != nil }

// refreshCatalogThenCarry is the first step of a lease. It goes on with carry, after the catalog is read if the request needs that.
func (f *Frontend) refreshCatalogThenCarry() {
	l := f.lease
	switch {
	case !f.isAtOrdinaryWork(), f.mode != Session && l.catalogIsCurrent():
		f.carry()
	case f.mode == Session, f.isMigrationStep():
		f.verifyLoginThenCarry()
	case !f.readCatalogIfDue(beforeRequest, (*Frontend).prepareConnectionAfterCatalog):
		f.prepareConnectionAfterCatalog()
	}
}

// isMigrationStep reports whether the request is plain DDL, for which an old catalog will do. Otherwise every step of a migration
// would read the catalog again. A DO or a call is no such step, because only the catalog knows whether its code pins the client.
func (f *Frontend) isMigrationStep() bool {
	text := f.checkout.firstText()
	if text == nil || f.lease.catalogWatch().Last() == nil {
		return false
	}
	return text.Facts.Is(sqltext.Defines) && !text.Facts.May(sqltext.Hidden|sqltext.Calls)
}

// prepareConnectionAfterCatalog goes on with carry once the read that is under way has ended, or has taken too long.
func (f *Frontend) prepareConnectionAfterCatalog() {
	l := f.lease
	catalogWatch := l.catalogWatch()
	hasWaited := f.phase == phase.Asking
	switch {
	case !l.catalogIsCurrent() && catalogWatch.Awaited(f.loop.Now()):
		f.ask(&ownQuery{purpose: beforeRequest})
		l.backend.WakeHolderAfter(catalogPollInterval)
	case hasWaited && l.backend.Outmoded(catalogWatch): // the new catalog shows that a login would get other settings by now
		f.waitAgain()
	default:
		f.carry()
	}
}

func (f *Frontend) awaitsCatalog() bool {
	return f.ownQuery.isFor(beforeRequest) && f.ownQuery.messages == nil
}

// refreshCatalogAfterTransaction reads the catalog if that is due and no later request would do it, and reports whether it does.
func (f *Frontend) refreshCatalogAfterTransaction() bool {
	l := f.lease
	switch {
	case !l.catalogWatch().Due(f.loop.Now()):
	case f.session.keepsConnection(): // its next request begins no lease
		return f.readCatalogIfDue(afterAnswer, (*Frontend).resume)
	case l.catalogIsCurrent() && !l.awaitsBindOfLongUnnamed(): // a query would replace that statement
		return f.readCatalogIfDue(nothingAtStake, (*Frontend).resume)
	}
	return false
}

// readCatalogIfDue begins to read the catalog if it is this session's turn, and reports whether it is. then is called at the end.
func (f *Frontend) readCatalogIfDue(p purpose, then func(*Frontend)) bool {
	catalogWatch := f.lease.catalogWatch()
	ticket, isDue := catalogWatch.Take(f.loop.Now())
	if !isDue {
		return false
	}
	look, sql := catalogWatch.Begin()
	f.queryCatalog(&catalogRead{look: look, watch: catalogWatch, ticket: ticket, purpose: p, then: then}, sql)
	return true
}

// catalogRead is a read of the catalog that is under way. It may take several queries, and ends with one call of watch.Done.
type catalogRead struct {
	look    catalogLook
	watch   *watch.Watch
	ticket  watch.Ticket
	purpose purpose
	then    func(*Frontend)
}

// catalogLook is what a catalogRead needs of a catalog.Look.
type catalogLook interface {
	Answered(answers []byte) (nextSQL string, err error)
	Build() *catalog.Catalog
	Cost() time.Duration
}

func (f *Frontend) queryCatalog(read *catalogRead, sql string) {
	f.ask(&ownQuery{
		purpose:  read.purpose,
		messages: wire.AppendQuery(nil, sql),
		limit:    maxCatalogBytes,
		then:     func(f *Frontend, answers []byte) { f.catalogAnswered(read, answers) },
		dropped:  func() { read.watch.Done(read.ticket, nil, 0, errCatalogReadDropped) },
	})
}

func (f *Frontend) catalogAnswered(read *catalogRead, answers []byte) {
	nextSQL, err := read.look.Answered(answers)
	switch {
	case err != nil:
		read.watch.Done(read.ticket, nil, read.look.Cost(), err)
	case nextSQL != "":
		f.queryCatalog(read, nextSQL)
		return
	default:
		f.sessions.analyse(read, len(answers))
	}
	read.then(f)
}

// analyse builds the catalog from the server's answers, which have the given size. That reads the source of users' functions, so a
// panic in it must end neither the process nor a session. It runs under a supervisor: a small one as a part of Sessions, and a large one
// as an actor of its own on another goroutine.
func (s *Sessions) analyse(read *catalogRead, size int) {
	if size <= maxAnalysedOnLoop {
		s.mailbox.Run(read.build)
		return
	}
	props := actor.PropsFromFunc(func(ctx actor.Context) {
		if _, started := ctx.Message().(*actor.Started); started {
			read.build()
			ctx.Stop(ctx.Self())
		}
	})
	s.analyses++
	if _, err := s.parent.SpawnNamed(props, "analysis-"+strconv.FormatUint(s.analyses, 10)); err != nil {
		read.watch.Done(read.ticket, nil, read.look.Cost(), err)
	}
}

// build ends the read, also if the analysis panics.
func (r *catalogRead) build() {
	var built *catalog.Catalog
	err := errAnalysisFailed
	defer func() { r.watch.Done(r.ticket, built, r.look.Cost(), err) }()
	built = r.look.Build()
	err = nil
}

package catalogs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/internal/auth"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/pgerr"
	"fencepost/internal/sideconn"
)

// maxFailureCost is the most time that a failed read of the catalog counts as having cost the server. The read may have spent its time
// waiting for a server that was gone.
const maxFailureCost = time.Second

var errAnalysisFailed = errors.New("internal error in the analysis of the catalog")

// reader is the actor that carries out one ReadRequest.
type reader struct {
	ReadRequest
	dialer backend.Dialer
	log    *zerolog.Logger
	// ctx ends when the read is to be given up, and shutdown when the process ends.
	ctx      context.Context
	shutdown <-chan struct{}
}

// Receive implements actor.Actor.
func (r *reader) Receive(self actor.Context) {
	if _, started := self.Message().(*actor.Started); !started {
		return
	}
	r.read(self)
	// If the watch has postponed the next read, a session or a lane requests it later. They know whether this is still the right server.
	if catalogWatch := r.Ticket.Watch(); catalogWatch.SawDDLDuringLastFetch() && r.ctx.Err() == nil {
		if ticket, isDue := catalogWatch.TryBeginFetch(time.Now(), catalogcache.Need{Host: r.Server.Host}); isDue {
			next := r.ReadRequest
			next.Ticket = ticket
			self.Send(self.Parent(), &next)
		}
	}
	self.Stop(self.Self()) // This also stops a borrower, which gives its connection back.
}

// read checks whether the catalog is current, or reads it anew. It always reports the outcome through Ticket.Finish, even if the analysis
// panics.
func (r *reader) read(self actor.Context) {
	var found *catalog.Catalog
	var took time.Duration
	err := errAnalysisFailed
	defer func() { r.Ticket.Finish(time.Now(), found, took, err) }()
	found, took, err = r.checkOrRead(self)
}

func (r *reader) checkOrRead(self actor.Context) (*catalog.Catalog, time.Duration, error) {
	if !r.Ticket.IsShortCheck {
		return r.connectAndRead(self)
	}
	last := r.Ticket.Watch().LatestCatalog()
	isUnchanged, checking := r.checkOnIdleConnection(self, last)
	if isUnchanged {
		return last, checking, nil
	}
	found, reading, err := r.connectAndRead(self)
	return found, checking + reading, err
}

func (r *reader) connectAndRead(self actor.Context) (*catalog.Catalog, time.Duration, error) {
	if r.MustBorrow {
		return r.borrowAndRead(self)
	}
	r.Ticket.OpenedConnection = true
	conn, err := backend.OpenSideConn(r.ctx, r.dialer, r.Server)
	if auth.IsPasswordRefused(err) && !auth.IsPasswordWithheld(err) {
		r.log.Warn().Str("database", r.Server.Database).Str("user", r.Server.User).Str("host", r.Server.Host).Err(err).
			Msg("password was refused for a read of the catalog")
	}
	refusal, wasRefused := errors.AsType[*pgconn.PgError](err)
	if wasRefused && refusal.Code != pgerr.InvalidCatalogName { // a limit on connections, or a password that has changed
		return r.borrowAndRead(self)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("connect: %w", err)
	}
	return r.readFrom(conn)
}

func (r *reader) borrowAndRead(self actor.Context) (*catalog.Catalog, time.Duration, error) {
	conn, err := r.borrow(r.ctx, self, &poolBorrower{pool: r.Pool})
	if err != nil {
		return nil, 0, fmt.Errorf("get a connection of the pool: %w", err)
	}
	return r.readFrom(conn)
}

// readFrom reads the catalog and closes conn.
func (r *reader) readFrom(conn *sideconn.Conn) (*catalog.Catalog, time.Duration, error) {
	defer conn.Close()
	began := time.Now()
	found, cost, err := catalog.Fetch(catalogConn{r.ctx, conn}, r.Ticket.Watch().LatestCatalog(), r.Ticket.FetchOptions())
	if err != nil { // the server has not reported how long it has worked
		cost = max(cost, min(time.Since(began), maxFailureCost))
	}
	if lost := conn.DisconnectError(); lost != nil { // Unlike the errors of package catalog, this one is not logged.
		err = fmt.Errorf("the connection has ended: %w", lost)
	}
	return found, cost, err
}

// catalogConn implements catalog.Querier.
type catalogConn struct {
	ctx  context.Context
	conn *sideconn.Conn
}

func (s catalogConn) Query(sql string, row sideconn.RowFunc) error {
	return s.conn.Query(s.ctx, sql, row)
}

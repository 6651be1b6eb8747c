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
	"fencepost/internal/pgerr"
	"fencepost/internal/side"
)

// maxFailureCost bounds what a failed read is charged. Its duration may have been a wait for a server that was gone.
const maxFailureCost = time.Second

var errAnalysisFailed = errors.New("internal error in the analysis of the catalog")

// reader is the actor of one Read.
type reader struct {
	Read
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
	// If the watch has put the next read off, a session or a lane asks for it later. They know whether this is still the right server.
	if catalogWatch := r.Ticket.Watch(); catalogWatch.OwesRead() && r.ctx.Err() == nil {
		if ticket, isDue := catalogWatch.Take(time.Now(), r.Server.Host); isDue {
			next := r.Read
			next.Ticket = ticket
			self.Send(self.Parent(), &next)
		}
	}
	self.Stop(self.Self()) // This also stops a borrower, which gives its connection back.
}

// read ends the ticket, also if the analysis panics.
func (r *reader) read(self actor.Context) {
	var found *catalog.Catalog
	var took time.Duration
	err := errAnalysisFailed
	defer func() { r.Ticket.Done(time.Now(), found, took, err) }()
	found, took, err = r.checkOrRead(self)
}

func (r *reader) checkOrRead(self actor.Context) (*catalog.Catalog, time.Duration, error) {
	if !r.Ticket.IsShortCheck {
		return r.connectAndRead(self)
	}
	last := r.Ticket.Watch().Last()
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
	r.Ticket.HasLoggedIn = true
	conn, err := backend.OpenSide(r.ctx, r.dialer, r.Server)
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
	conn, err := r.borrow(r.ctx, self, &borrower{pool: r.Pool})
	if err != nil {
		return nil, 0, fmt.Errorf("get a connection of the pool: %w", err)
	}
	return r.readFrom(conn)
}

// readFrom reads the catalog and closes conn.
func (r *reader) readFrom(conn *side.Conn) (*catalog.Catalog, time.Duration, error) {
	defer conn.Close()
	began := time.Now()
	found, cost, err := catalog.Read(server{r.ctx, conn}, r.Ticket.Watch().Last(), r.Ticket.Options())
	if err != nil { // the server has not said how long it has worked
		cost = max(cost, min(time.Since(began), maxFailureCost))
	}
	if lost := conn.Lost(); lost != nil { // Unlike the errors of package catalog, this one is not logged.
		err = fmt.Errorf("the connection has ended: %w", lost)
	}
	return found, cost, err
}

// server implements catalog.Connection.
type server struct {
	ctx  context.Context
	conn *side.Conn
}

func (s server) Query(sql string, row side.RowFunc) error { return s.conn.Query(s.ctx, sql, row) }

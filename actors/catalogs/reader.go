package catalogs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/pgerr"
)

const (
	// loginCost is about what a server spends on the start and the end of a connection.
	loginCost = 15 * time.Millisecond
	// maxFailureCost bounds what a failed read is charged. Its duration may have been a wait for a server that was gone.
	maxFailureCost = time.Second
	// maxRowBytes bounds one message of the server. The longest ones have the source of a function.
	maxRowBytes = 64 << 20
)

var errAnalysisFailed = errors.New("internal error in the analysis of the catalog")

// reader is the actor of one Read.
type reader struct {
	Read
	dialer backend.Dialer
	// ctx ends when the read is to be given up, and shutdown when the process ends.
	ctx      context.Context
	shutdown <-chan struct{}
}

// Receive implements actor.Actor.
func (r *reader) Receive(self actor.Context) {
	if _, started := self.Message().(*actor.Started); !started {
		return
	}
	r.read(self, r.Ticket)
	// DDL may have passed meanwhile. If it was the last step of a migration, no session will ask for another read soon.
	if catalogWatch := r.Ticket.Watch(); catalogWatch.IsOutdated() && r.ctx.Err() == nil {
		if ticket, isDue := catalogWatch.Take(time.Now(), r.Server.Host); isDue {
			next := r.Read
			next.Ticket = ticket
			self.Send(self.Parent(), &next)
		}
	}
	self.Stop(self.Self()) // This also stops a borrower, which gives its connection back.
}

// read ends the ticket, also if the analysis panics.
func (r *reader) read(self actor.Context, ticket watch.Ticket) {
	var found *catalog.Catalog
	var cost time.Duration
	err := errAnalysisFailed
	defer func() { ticket.Done(time.Now(), found, cost, err) }()
	found, cost, err = r.connectAndRead(self)
}

func (r *reader) connectAndRead(self actor.Context) (*catalog.Catalog, time.Duration, error) {
	if r.MustBorrow {
		return r.borrowAndRead(self)
	}
	login, err := r.dialer.Dial(r.ctx, r.Server)
	refusal, wasRefused := errors.AsType[*pgconn.PgError](err)
	if wasRefused && refusal.Code != pgerr.InvalidCatalogName { // a limit on connections, or a password that has changed
		return r.borrowAndRead(self)
	}
	if err != nil {
		return nil, loginCost, fmt.Errorf("connect: %w", err)
	}
	defer hangUp(login.Conn)
	defer context.AfterFunc(r.ctx, func() { login.Conn.Close() })()
	found, cost, err := r.readFrom(login.Conn)
	return found, loginCost + cost, err
}

func (r *reader) borrowAndRead(self actor.Context) (*catalog.Catalog, time.Duration, error) {
	connection, err := r.borrow(self)
	if err != nil {
		return nil, 0, fmt.Errorf("get a connection of the pool: %w", err)
	}
	return r.readFrom(connection)
}

func (r *reader) readFrom(connection io.ReadWriter) (*catalog.Catalog, time.Duration, error) {
	s := &server{protocol: pgproto3.NewFrontend(connection, connection)}
	s.protocol.SetMaxBodyLen(maxRowBytes)
	began := time.Now()
	found, cost, err := catalog.Read(s, r.Ticket.Watch().Last(), r.Ticket.Options())
	if err != nil { // the server has not said how long it has worked
		cost = max(cost, min(time.Since(began), maxFailureCost))
	}
	if s.lost != nil { // Unlike the errors of package catalog, this one is not logged.
		err = fmt.Errorf("the connection has ended: %w", s.lost)
	}
	return found, cost, err
}

func hangUp(c net.Conn) {
	if goodbye, err := (&pgproto3.Terminate{}).Encode(nil); err == nil && c.SetWriteDeadline(time.Now().Add(time.Second)) == nil {
		_, _ = c.Write(goodbye) // The server would otherwise log the end of the connection as a fault.
	}
	c.Close()
}

// server implements catalog.Connection.
type server struct {
	protocol *pgproto3.Frontend
	lost     error
}

func (s *server) Query(sql string, row func([][]byte) error) (refusal error) {
	s.protocol.SendQuery(&pgproto3.Query{String: sql})
	s.lost = s.protocol.Flush()
	for s.lost == nil {
		var m pgproto3.BackendMessage
		m, s.lost = s.protocol.Receive()
		switch m := m.(type) {
		case *pgproto3.DataRow:
			if err := row(m.Values); err != nil {
				return err
			}
		case *pgproto3.ErrorResponse:
			refusal = pgconn.ErrorResponseToPgError(m)
		case *pgproto3.ReadyForQuery:
			return refusal
		}
	}
	return s.lost
}

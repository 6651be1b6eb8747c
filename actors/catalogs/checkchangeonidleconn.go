package catalogs

import (
	"context"
	"errors"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend/cleanup"
	"fencepost/internal/catalog"
	"fencepost/internal/sideconn"
)

// This file checks on an idle connection of the pool whether a catalog has changed. Most reads find no change, and a login would cost the
// server several times as much as the check itself.

const (
	// borrowIdleAttempts and borrowIdleRetryDelay give a short statement time to end. The statement that has triggered the check usually
	// still holds the pool's connection, and on a server that is short of CPU it needs tens of milliseconds.
	borrowIdleAttempts   = 20
	borrowIdleRetryDelay = 5 * time.Millisecond
)

// checkOnIdleConnection reports whether a check on an idle connection of the pool shows that the given catalog is still up to date. It
// reports false if it gets no idle connection. The duration is the time that the server spent on the check.
func (r *reader) checkOnIdleConnection(self actor.Context, last *catalog.Catalog) (isUnchanged bool, took time.Duration) {
	options := r.Ticket.FetchOptions()
	ctx, cancel := context.WithTimeout(r.ctx, cleanup.InternalQueryTimeout)
	defer cancel()
	conn, err := r.borrowIdle(ctx, self)
	if err != nil {
		return false, 0
	}
	defer conn.Close()
	return catalog.IsUnchanged(catalogConn{ctx, conn}, last, options)
}

func (r *reader) borrowIdle(ctx context.Context, self actor.Context) (*sideconn.Conn, error) {
	for try := 1; ; try++ {
		conn, err := r.borrow(ctx, self, &poolBorrower{pool: r.Pool, idleOnlyHost: r.Server.Host})
		if !errors.Is(err, errNoneIdle) || try == borrowIdleAttempts {
			return conn, err
		}
		time.Sleep(borrowIdleRetryDelay)
	}
}

package catalogs

import (
	"context"
	"errors"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/side"
)

// Most reads find no change, and a login would cost the server several times as much as the check itself.

const (
	// idleTries and idlePause let a short statement end. The one that has found the check due usually still has the pool's connection,
	// and on a server that is short of CPU it needs tens of milliseconds.
	idleTries = 20
	idlePause = 5 * time.Millisecond
)

// checkOnIdleConnection reports whether a connection of the pool shows that last is unchanged, and the server's time for that.
func (r *reader) checkOnIdleConnection(self actor.Context, last *catalog.Catalog) (isUnchanged bool, took time.Duration) {
	options := r.Ticket.Options()
	ctx, cancel := context.WithTimeout(r.ctx, backend.OwnQueryLimit)
	defer cancel()
	conn, err := r.borrowIdle(ctx, self)
	if err != nil {
		return false, 0
	}
	defer conn.Close()
	return catalog.IsUnchanged(server{ctx, conn}, last, options)
}

func (r *reader) borrowIdle(ctx context.Context, self actor.Context) (*side.Conn, error) {
	for try := 1; ; try++ {
		conn, err := r.borrow(ctx, self, &borrower{pool: r.Pool, idleAt: r.Server.Host})
		if !errors.Is(err, errNoneIdle) || try == idleTries {
			return conn, err
		}
		time.Sleep(idlePause)
	}
}

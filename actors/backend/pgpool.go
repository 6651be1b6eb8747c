package backend

import (
	"cmp"
	"context"
	"fmt"
	"net"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// pgpool-II differs from a server in two ways that matter here. It can hang at a Query that follows a Prelude. It also forgets a session's
// prepared statements at DISCARD PLANS, and ends the session at the next Bind of one of them.

// detectPgpool reports whether c leads through pgpool-II, which reports the server's own process ID. clientPort is
// catalog.LoginState.ClientPort. It spares a direct connection the round trip.
//
// pgpool-II answers the Close of an unknown statement itself, ahead of the answers that are still due. Unlike SHOW pool_version, this test
// leaves no error in the log of a server behind another proxy or NAT.
func detectPgpool(ctx context.Context, c *pgconn.PgConn, clientPort string) (isPgpool bool, err error) {
	_, ownPort, _ := net.SplitHostPort(c.Conn().LocalAddr().String()) // A Unix socket has no port.
	if clientPort == "" || clientPort == cmp.Or(ownPort, "none") {
		return false, nil
	}
	server := c.Frontend()
	server.Send(&pgproto3.Parse{Query: "SELECT /* fencepost: login */"})
	server.Send(&pgproto3.Close{ObjectType: wire.ObjectStatement, Name: state.InternalStatementPrefix + "none"})
	server.Send(&pgproto3.Sync{})
	err = server.Flush()
	for isParsed := false; err == nil; {
		var answer pgproto3.BackendMessage
		answer, err = c.ReceiveMessage(ctx)
		switch answer.(type) {
		case *pgproto3.ParseComplete:
			isParsed = true
		case *pgproto3.CloseComplete:
			isPgpool = !isParsed
		case *pgproto3.ReadyForQuery:
			return isPgpool, nil
		}
	}
	return false, fmt.Errorf("look for pgpool-II: %w", err)
}

// NoteDiscardPlans must be called when DISCARD PLANS is sent.
func (b *Backend) NoteDiscardPlans() {
	if b.login.IsBehindPgpool {
		b.Guard.InvalidatePrepared()
		b.Receipts.InvalidatePrepared()
		b.statements.NoteInspection(false)
		b.statements.InvalidateAll()
	}
}

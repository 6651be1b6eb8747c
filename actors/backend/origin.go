package backend

import (
	"context"
	"errors"
	"time"
	"unique"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/catalog"
	"fencepost/internal/mono"
	"fencepost/internal/pgerr"
)

// Identity is a catalog.LoginIdentity in one word, so that an idle client can keep it and each lease can compare it.
type Identity struct {
	handle unique.Handle[catalog.LoginIdentity]
}

func makeIdentity(of catalog.LoginIdentity) Identity { return Identity{unique.Make(of)} }

// Value returns what the Identity stands for.
func (i Identity) Value() catalog.LoginIdentity {
	if i == (Identity{}) {
		return catalog.LoginIdentity{}
	}
	return i.handle.Value()
}

// readOrigin asks a new connection what the server has resolved for its login. If the server refuses a part of that, the result has
// the other parts. The error is then that of the last part, which shows the login triggers.
func readOrigin(ctx context.Context, c *pgconn.PgConn) (catalog.Login, error) {
	sent := time.Now()
	rows, err := loginRows(ctx, c)
	trip := catalog.RoundTrip{Sent: sent, Answered: time.Now()}
	login := catalog.ReadLogin(rows, trip)
	if err != nil || !login.HasFDW || login.CanDisconnectFDW {
		return login, err
	}
	more, err := rowsOf(ctx, c, catalog.UserMappingQuery)
	if c.IsClosed() {
		return login, err
	}
	return catalog.ReadLogin(append(rows, more...), trip), nil // After a refusal, the user counts as having a mapping.
}

func loginRows(ctx context.Context, c *pgconn.PgConn) ([][][]byte, error) {
	rows, err := rowsOf(ctx, c, catalog.LoginQuery)
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	refusesAPart := refused && (len(rows) > 0 || refusal.Code == pgerr.InsufficientPrivilege)
	if !refusesAPart || c.IsClosed() {
		return rows, err
	}
	answered := min(len(rows), len(catalog.LoginQueryParts)-1)
	for _, sql := range catalog.LoginQueryParts[answered+1:] {
		var more [][][]byte
		more, err = rowsOf(ctx, c, sql)
		rows = append(rows, more...)
	}
	return rows, err
}

// Identity says as whom the session began.
func (b *Backend) Identity() Identity { return b.began.Identity }

// RoleCheckedAt is a time no later than the server's last check that the login user may take the session's role.
func (b *Backend) RoleCheckedAt() mono.Time { return b.roleCheckedAt }

// DoubtRole has the session's role taken again before it serves a client.
func (b *Backend) DoubtRole() {
	b.settings = b.settings.WithDoubtedRole()
	b.roleCheckedAt = b.clock.Now()
}

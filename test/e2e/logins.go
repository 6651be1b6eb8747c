package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	"fencepost/soak/rig/try"
)

// LoginKey logs in with a version of the protocol.
func LoginKey(t testing.TB, addr string, version uint32) *Raw {
	t.Helper()
	c := MustDial(t, addr)
	Must(t, c.Write(StartupPacket(version, "user", AnyUser, "database", "transaction")))
	Must(t, c.Expect("R[0] Z[I]"))
	return c
}

// Challenge is what a user is asked for: "md5", or the iterations of SCRAM.
func Challenge(t testing.TB, at Place, user string) string {
	t.Helper()
	c, err := Dial(at.Addr)
	Must(t, err)
	defer c.Terminate()
	Must(t, c.Write(StartupPacket(Version30, "user", user, "database", at.Database)))
	m, err := c.Next()
	Must(t, err)
	if m.Type == wire.MsgErrorResponse {
		return Field(m.Body, wire.FieldCode)
	} else if m.Body[3] == byte(wire.AuthMD5) {
		return "md5"
	}
	Must(t, c.Send(&pgproto3.SASLInitialResponse{AuthMechanism: "SCRAM-SHA-256", Data: []byte("n,,n=,r=abc")}))
	m, err = c.Next()
	Must(t, err)
	_, iterations, _ := strings.Cut(string(m.Body), ",i=")
	return iterations
}

// Connect logs in; an error of the server's is its code and message.
func Connect(ctx context.Context, where Place, user, password string, params ...string) (*pgconn.PgConn, error) {
	cfg, err := pgconn.ParseConfig("host=localhost port=5432 user=x dbname=x sslmode=disable")
	if err != nil {
		return nil, err
	}
	cfg.Host, cfg.Port, cfg.User, cfg.Database, cfg.Password = where.Host(), uint16(where.Port()), user, where.Database, password
	for i := 0; i < len(params); i += 2 {
		cfg.RuntimeParams[params[i]] = params[i+1]
	}
	c, err := pgconn.ConnectConfig(ctx, cfg)
	var refused *pgconn.PgError
	if errors.As(err, &refused) {
		return nil, fmt.Errorf("%s %s", refused.Code, refused.Message)
	}
	return c, err
}

// Versions of the protocol, as a startup packet has them.
const (
	Version30 = 3 << 16
	Version32 = 3<<16 | 2
)

// Greet connects, sends p and writes down what comes up to ReadyForQuery or the end.
func Greet(addr string, p []byte) (_ string, err error) {
	defer try.Catch(&err)
	c := try.Get(Dial(addr))
	defer c.Terminate()
	try.To(c.Write(p))
	return c.Answers(1)
}

// WhoAndWhere logs in with AppPassword and asks the server for its user and database. There may be no login.
func WhoAndWhere(t *testing.T, at Place, user, database string) string {
	t.Helper()
	cfg, err := pgconn.ParseConfig("host=localhost port=5432 user=x dbname=x password=x sslmode=disable")
	Must(t, err)
	cfg.Host, cfg.Port, cfg.User, cfg.Database, cfg.Password = at.Host(), uint16(at.Port()), user, database, AppPassword
	c, err := pgconn.ConnectConfig(t.Context(), cfg)
	var refused *pgconn.PgError
	switch {
	case errors.As(err, &refused):
		return "refused with " + refused.Code
	case err != nil:
		t.Fatal(err)
	}
	defer c.Close(context.WithoutCancel(t.Context())) //nolint:errcheck // leaving anyway
	all, err := c.Exec(t.Context(), "SELECT current_user || '|' || current_database()").ReadAll()
	Must(t, err)
	return string(all[0].Rows[0][0])
}

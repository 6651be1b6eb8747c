package sideconn

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	"fencepost/test/kit/memconn"
)

// rig is a Conn to a server that has sent its answers in advance.
type rig struct {
	*Conn
	server  net.Conn
	cancels int
}

func newRig(t *testing.T, answers ...pgproto3.BackendMessage) *rig {
	t.Helper()
	near, far := memconn.Pipe(1 << 16)
	t.Cleanup(func() { far.Close() })
	server := pgproto3.NewBackend(far, far)
	for _, m := range answers {
		server.Send(m)
	}
	if err := server.Flush(); err != nil {
		t.Fatal(err)
	}
	r := &rig{server: far}
	countCancel := func(context.Context) (net.Conn, error) {
		r.cancels++
		return nil, errors.ErrUnsupported
	}
	key := wire.CancelKey{PID: 1, Secret: []byte("four")}
	var err error
	r.Conn, err = Adopt(LoggedInSocket{Socket: near, CancelKey: key, DialForCancel: countCancel, Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

var (
	oneColumn = &pgproto3.RowDescription{Fields: make([]pgproto3.FieldDescription, 1)}
	oneRow    = &pgproto3.DataRow{Values: [][]byte{[]byte("1")}}
	ready     = &pgproto3.ReadyForQuery{TxStatus: wire.TxIdle}
)

func TestAnErrorOfTheServerKeepsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, &pgproto3.ErrorResponse{Severity: "ERROR", Code: "42501"}, ready)
		err := r.Query(t.Context(), "SELECT", func([][]byte) error { return nil })
		if !errors.As(err, new(*pgconn.PgError)) || r.IsClosed() || r.DisconnectError() != nil {
			t.Errorf("error %v, closed %t, lost %v", err, r.IsClosed(), r.DisconnectError())
		}
	})
}

func TestARefusedRowEndsTheQueryAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, oneColumn, oneRow) // The answer never ends.
		enough := errors.New("enough")
		err := r.Query(t.Context(), "SELECT", func([][]byte) error { return enough })
		if !errors.Is(err, enough) || !r.IsClosed() || r.DisconnectError() != nil {
			t.Errorf("error %v, closed %t, lost %v", err, r.IsClosed(), r.DisconnectError())
		}
	})
}

func TestAQueryThatIsGivenUpIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		err := r.Query(ctx, "SELECT", func([][]byte) error { return nil })
		synctest.Wait()
		if !errors.Is(err, context.DeadlineExceeded) || r.DisconnectError() == nil || r.cancels != 1 {
			t.Errorf("error %v, lost %v, %d cancels", err, r.DisconnectError(), r.cancels)
		}
		if _, err := io.Copy(io.Discard, r.server); err != nil { // It returns when the socket is closed.
			t.Error(err)
		}
	})
}

package raw

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/try"
)

// A read that times out in the middle of a message loses nothing, and Next and Receive read from the same stream.
func TestReadContinuesAfterATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer client.Close()
		stream := try.Get((&pgproto3.DataRow{Values: [][]byte{[]byte("a"), nil, {}}}).Encode(nil))
		stream = try.Get((&pgproto3.ParameterStatus{Name: "TimeZone", Value: "UTC"}).Encode(stream))
		stream = try.Get((&pgproto3.ReadyForQuery{TxStatus: 'T'}).Encode(stream))
		go func() { // ends when everything has been read
			defer server.Close()
			server.Write(stream[:8])
			time.Sleep(time.Minute)
			server.Write(append(stream[8:], 'D', 0))
			time.Sleep(time.Minute) // A pipe, unlike a socket, refuses a new deadline once its other end is closed.
		}()
		c := Wrap(client)
		if _, err := c.Next(time.Now().Add(time.Second)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("half a message: %v", err)
		}
		until := time.Now().Add(time.Hour)
		row, err := c.Next(until)
		try.Must(t, err)
		if got := row.Brief(clip); got != "D[a|NULL|]" {
			t.Errorf("the row: %s", got)
		}
		reply, err := c.Collect(until, 1, nil)
		if err != nil || reply.String() != "Z[T]" || c.Params["TimeZone"] != "UTC" || c.Status != 'T' {
			t.Errorf("%s, %v; parameters %v, status %c", reply, err, c.Params, c.Status)
		}
		_, err = c.Collect(until, 1, nil)
		if lost, ok := errors.AsType[*Lost](err); !ok || !lost.Inside {
			t.Errorf("a connection that ends inside a message: %v", err)
		}
	})
}

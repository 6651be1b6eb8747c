package main

import (
	"bytes"
	"context"
	"io"
	"net"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/try"
)

// startFake starts a server that answers point SELECTs from memory, and returns its address. It passes everything else to the real
// server, so that logins, probes and the catalog are genuine. It accepts connections until ctx ends.
func startFake(ctx context.Context, realAddr string) string {
	var answer []byte
	for _, message := range []pgproto3.BackendMessage{
		&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{Name: []byte("abalance")}}},
		&pgproto3.DataRow{Values: [][]byte{[]byte("0")}},
		&pgproto3.CommandComplete{CommandTag: []byte("SELECT 1")},
		&pgproto3.ReadyForQuery{TxStatus: 'I'},
	} {
		answer = try.Get(message.Encode(answer))
	}
	listener := try.Get(net.Listen("tcp", "127.0.0.1:0"))
	context.AfterFunc(ctx, func() { listener.Close() })
	go func() {
		for {
			pooler, err := listener.Accept()
			if err != nil {
				return
			}
			go serveFake(pooler, realAddr, answer) //nolint:errcheck // It ends with the connection, and a client reports a loss.
		}
	}()
	return listener.Addr().String()
}

// serveFake does not parse messages. A request that is sent on its own arrives in one read on the loopback interface.
func serveFake(pooler net.Conn, realAddr string, answer []byte) (err error) {
	defer try.Catch(&err)
	defer pooler.Close()
	server := try.Get(net.Dial("tcp", realAddr))
	defer server.Close()
	go io.Copy(pooler, server) //nolint:errcheck // It ends when either is closed.

	const headerBytes = 5
	statement := []byte(pointSelect)
	buffer := make([]byte, 4096)
	for {
		received := buffer[:try.Get(pooler.Read(buffer))]
		if received[0] == 'Q' && bytes.Index(received, statement) == headerBytes {
			try.Get(pooler.Write(answer))
		} else {
			try.Get(server.Write(received))
		}
	}
}

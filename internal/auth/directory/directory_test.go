package directory

import (
	"context"
	"io"
	"net"
	"testing"

	"fencepost/internal/auth/hba"
	"fencepost/soak/rig/try"
)

// A server that agrees to StartTLS and then falls silent holds a check only until its time is over.
func TestSilenceAfterStartTLS(t *testing.T) {
	t.Parallel()
	ln := try.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	ctx, over := context.WithCancel(t.Context())
	defer over()
	go func() {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		_, _ = c.Read(make([]byte, 100))
		_, _ = c.Write([]byte("\x30\x0c\x02\x01\x01\x78\x07\x0a\x01\x00\x04\x00\x04\x00")) // success
		_, _ = c.Read(make([]byte, 1))                                                     // of the ClientHello
		over()
		_, _ = io.Copy(io.Discard, c)
	}()
	if _, err := connect(ctx, &hba.LDAP{Servers: []string{"127.0.0.1"}, Port: ln.Addr().(*net.TCPAddr).Port, StartTLS: true}); err == nil {
		t.Error("connected")
	}
}

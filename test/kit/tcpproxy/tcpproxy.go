// Package tcpproxy has the parts of the proxies that tests put between two programs. What passes, and how, is up to each test.
// For a network that is late or cut, see soak/rig/relay.
package tcpproxy

import (
	"io"
	"net"
	"testing"
)

// AnyPort is an address for Listen that lets the system choose a port on the loopback interface.
const AnyPort = "127.0.0.1:0"

// Listen serves each connection to addr on a goroutine of its own, and closes it when serve returns. It accepts connections until the
// test ends, and returns the address with its port.
func Listen(t testing.TB, addr string, serve func(client net.Conn)) string {
	t.Helper()
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() { // It ends with the listener.
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go func() {
				defer client.Close()
				serve(client)
			}()
		}
	}()
	return listener.Addr().String()
}

// To returns a function for Listen that connects each client to the server at addr. It closes that connection when carry returns.
func To(addr string, carry func(client, server net.Conn)) func(client net.Conn) {
	return func(client net.Conn) {
		if server, err := net.Dial("tcp", addr); err == nil {
			defer server.Close()
			carry(client, server)
		}
	}
}

// Join copies in both directions until either side closes.
func Join(client, server net.Conn) {
	go func() {
		_, _ = io.Copy(server, client) // Either side may close.
		server.Close()
	}()
	_, _ = io.Copy(client, server)
}

// NAT is Join for a connection that a NAT may forget without telling either end. It asks isExpired about each packet of the client.
// A packet of a forgotten connection is dropped, or with resets gets a reset.
func NAT(client, server net.Conn, resets bool, isForgotten func() bool) {
	go func() {
		_, _ = io.Copy(client, server) // Either side may close.
		client.Close()
	}()
	packet := make([]byte, 16<<10)
	for size, err := client.Read(packet); err == nil; size, err = client.Read(packet) {
		switch {
		case !isForgotten():
			_, _ = server.Write(packet[:size]) // The copy above notices a failure.
		case resets:
			_ = client.(*net.TCPConn).SetLinger(0) // This makes Close send a reset.
			client.Close()
		}
	}
}

package web

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/admin"
	"fencepost/cluster/readiness"
	"fencepost/internal/config"
	"fencepost/internal/eventloop"
	"fencepost/internal/wire"
	"fencepost/soak/rig/try"
)

const (
	balancerListed = `proxy_protocol_networks = ["127.0.0.0/8"]`
	textHeader     = "PROXY TCP4 192.0.2.1 10.0.0.9 12345 6433\r\n"
	ipv4Addresses  = "\xc0\x00\x02\x01\x0a\x00\x00\x09\x30\x39\x19\x21"
)

func binaryHeader(commandAndFamily, block string) string {
	return "\r\n\r\n\x00\r\nQUIT\n" + commandAndFamily + string(binary.BigEndian.AppendUint16(nil, uint16(len(block)))) + block
}

// awsHeader has a checksum, the ID of a VPC endpoint, and padding.
func awsHeader() string {
	withSum := func(sum []byte) string {
		return binaryHeader("\x21\x11", ipv4Addresses+"\x03\x00\x04"+string(sum)+"\xea\x00\x17\x01vpce-0123456789abcdef0"+"\x04\x00\x24"+strings.Repeat("\x00", 36))
	}
	sum := crc32.Checksum([]byte(withSum(make([]byte, 4))), crc32.MakeTable(crc32.Castagnoli))
	return withSum(binary.BigEndian.AppendUint32(nil, sum))
}

// balancedServer is a Server on a loopback address whose connections are pipes, so that it runs in a synctest bubble.
type balancedServer struct {
	admin.ProcessControl
	server   *Server
	config   atomic.Pointer[config.Config]
	incoming chan net.Conn
}

var loopbackAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}

type loopbackConn struct{ net.Conn }

func (loopbackConn) RemoteAddr() net.Addr { return loopbackAddr }

func (b *balancedServer) Config() *config.Config              { return b.config.Load() }
func (*balancedServer) Draining() bool                        { return false }
func (*balancedServer) Readiness() readiness.RedirectDecision { return readiness.RedirectDecision{} }
func (*balancedServer) Loops() []eventloop.Loop               { return nil }
func (*balancedServer) Addr() net.Addr                        { return loopbackAddr }

func (b *balancedServer) Accept() (net.Conn, error) {
	if c, open := <-b.incoming; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (b *balancedServer) Close() error {
	close(b.incoming)
	return nil
}

func (b *balancedServer) reload(settings string) {
	text := "[fencepost]\n" + settings + "\n[shards.main]\nhosts = ['a']\n[databases.app]\nshard = 'main'\n[users.app]\npassword = 'x'"
	b.config.Store(try.Get(config.Parse("f.toml", []byte(text))))
}

func withBalancedServer(t *testing.T, settings string, test func(*testing.T, *balancedServer)) {
	synctest.Test(t, func(t *testing.T) {
		b := &balancedServer{incoming: make(chan net.Conn)}
		b.reload(settings)
		b.server = NewServer(b, zerolog.Nop())
		b.server.Use(b)
		b.server.Serve()
		defer func() { try.To(b.server.Stop(t.Context())) }()
		test(t, b)
	})
}

// send opens a connection and writes each piece separately.
func (b *balancedServer) send(pieces ...string) net.Conn {
	ours, theirs := net.Pipe()
	b.incoming <- loopbackConn{theirs}
	go func() { // ends when either side closes
		for _, piece := range pieces {
			io.WriteString(ours, piece)
		}
	}()
	return ours
}

// status returns the status of the first answer, or 0 without one.
func (b *balancedServer) status(pieces ...string) int {
	c := b.send(pieces...)
	defer c.Close()
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0
	}
	return response.StatusCode
}

func request(method, path string, fields ...string) string {
	return method + " " + path + " HTTP/1.1\r\nHost: localhost\r\n" + strings.Join(append(fields, "\r\n"), "\r\n")
}

func TestProxyHeaders(t *testing.T) {
	ready := request("GET", "/readyz")
	headers := map[string]string{
		"version 1":          textHeader,
		"version 1, IPv6":    "PROXY TCP6 2001:db8::1 ::1 12345 6433\r\n",
		"version 1, UNKNOWN": "PROXY UNKNOWN\r\n",
		"LOCAL":              binaryHeader("\x20\x00", ""),
		"LOCAL with a TLV":   binaryHeader("\x20\x00", "\x04\x00\x01\x00"),
		"AWS":                awsHeader(),
		"Azure":              binaryHeader("\x21\x11", ipv4Addresses+"\xee\x00\x05\x01\x01\x02\x03\x04"),
		"the longest":        binaryHeader("\x20\x00", strings.Repeat("\x00", wire.MaxProxyV2Payload)),
	}
	withBalancedServer(t, balancerListed, func(t *testing.T, b *balancedServer) {
		check := func(what string, want int, pieces ...string) {
			t.Helper()
			if got := b.status(pieces...); got != want {
				t.Errorf("%s: status %d, want %d", what, got, want)
			}
		}
		for name, header := range headers {
			check(name, http.StatusOK, header+ready)
			var bytes []string
			for i := range len(header) {
				bytes = append(bytes, header[i:i+1])
			}
			check(name+", byte by byte", http.StatusOK, append(bytes, ready)...)
		}
		check("no header", http.StatusOK, ready)
		check("a method that begins like a header", http.StatusMethodNotAllowed, "P", "RO", request("PFIND", "/readyz"))
		check("two headers", http.StatusBadRequest, textHeader+textHeader+ready)
		check("a broken header", http.StatusBadRequest, "PROXY TCP4 nowhere\r\n"+ready)
		check("a wrong checksum", http.StatusBadRequest, strings.Replace(awsHeader(), "vpce", "VPCE", 1)+ready)

		b.reload(`proxy_protocol_networks = ["10.0.0.0/8"]`)
		for name, header := range headers {
			check(name+", not listed", http.StatusBadRequest, header+ready)
		}
		check("no header, not listed", http.StatusOK, ready)
	})
}

// A connection that stops anywhere in its header delays no other one, and is closed when its time is up.
func TestSilentBalancer(t *testing.T) {
	withBalancedServer(t, balancerListed, func(t *testing.T, b *balancedServer) {
		began := time.Now()
		silent := []net.Conn{b.send(), b.send("PROXY TCP4 "), b.send(awsHeader()[:20]), b.send(textHeader)}
		if got := b.status(textHeader + request("GET", "/readyz")); got != http.StatusOK || time.Since(began) != 0 {
			t.Errorf("status %d after %v", got, time.Since(began))
		}
		for i, c := range silent {
			answer, _ := io.ReadAll(c)
			if took := time.Since(began); len(answer) > 0 || took != 5*time.Second {
				t.Errorf("connection %d ended after %v with %q", i, took, answer)
			}
		}
	})
}

// The redacted pages and passwords in clear text are for the machine itself. A balancer on it relays others.
func TestProxyHeaderEndsTheRightsOfLoopback(t *testing.T) {
	withBalancedServer(t, balancerListed, func(t *testing.T, b *balancedServer) {
		const asset = "GET /assets/live.js HTTP/1.1\r\nHost: localhost\r\n\r\n"
		for header, want := range map[string]int{
			"":                                       http.StatusOK,
			textHeader:                               http.StatusForbidden,
			"PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\n": http.StatusForbidden,
			"PROXY UNKNOWN\r\n":                      http.StatusForbidden,
		} {
			if got := b.status(header + asset); got != want {
				t.Errorf("%q: status %d, want %d", header, got, want)
			}
		}
	})
}

// The header is optional, so a client behind a balancer that sends none can write its own.
func TestProxyHeaderGivesNoMoreGuesses(t *testing.T) {
	withBalancedServer(t, balancerListed+"\nadmin_http_password = 'right'", func(t *testing.T, b *balancedServer) {
		statuses := map[int]int{}
		for i := range 20 {
			header := fmt.Sprintf("PROXY TCP4 192.0.2.%d 10.0.0.9 12345 6433\r\n", i)
			statuses[b.status(header+request("GET", "/metrics", "Authorization: Basic dTp3cm9uZw=="))]++
		}
		if statuses[http.StatusUnauthorized] != wrongPerSecond || statuses[http.StatusTooManyRequests] != 20-wrongPerSecond {
			t.Errorf("statuses %v", statuses)
		}
	})
}

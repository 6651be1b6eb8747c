package logins

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/internal/wire"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// The balancer of these tests connects from an address of its own, so that the console is reached directly.
const (
	balancerAddr   = "127.0.0.2"
	balancerListed = `proxy_protocol_networks = ["` + balancerAddr + `/32"]`
	headerStart    = "\r\n\r\n\x00\r\nQUIT\n"
	headerLocal    = headerStart + "\x20\x00\x00\x00"
	refusedHeader  = "PROXY protocol: connection refused"
)

func dialerFrom(addr string) *net.Dialer {
	return &net.Dialer{Timeout: Patience, LocalAddr: &net.TCPAddr{IP: net.ParseIP(addr)}}
}

// connectWith connects and sends bytes in one piece.
func connectWith(t *testing.T, d *net.Dialer, network, to, first string) *Raw {
	t.Helper()
	nc, err := d.Dial(network, to)
	Must(t, err)
	t.Cleanup(func() { nc.Close() })
	c := NewRaw(nc)
	Must(t, c.Write([]byte(first)))
	return c
}

func balanced(t *testing.T, p *Pooler, first string) *Raw {
	t.Helper()
	return connectWith(t, dialerFrom(balancerAddr), "tcp", p.Addr, first)
}

// headerOf is a header of version 2 with a TLV.
func headerOf(client string) string {
	a := netip.MustParseAddrPort(client)
	block := binary.BigEndian.AppendUint16(slices.Concat(a.Addr().AsSlice(), a.Addr().AsSlice()), a.Port())
	block = append(block, "\x19\x20\x02\x00\x02db"...)
	family := map[bool]string{true: "\x11", false: "\x21"}[a.Addr().Is4()]
	return headerStart + "\x21" + family + string(binary.BigEndian.AppendUint16(nil, uint16(len(block)))) + string(block)
}

func loginPacket() string {
	return string(StartupPacket(Version30, "user", AnyUser, "database", "transaction"))
}

const loggedIn = "R[0] Z[I]"

// isRefused checks that the connection ends with an error that has a text.
func isRefused(c *Raw, t *testing.T, text string) {
	t.Helper()
	m, err := c.Next()
	Must(t, err, text)
	if got := Field(m.Body, wire.FieldMessage); m.Type != wire.MsgErrorResponse || !strings.Contains(got, text) {
		t.Fatalf("%c %q, want an error with %q", m.Type, got, text)
	}
	c.Hears(t, text, "EOF")
}

// answersTLS checks the byte that answers a request for TLS.
func answersTLS(c *Raw, t *testing.T, want byte) {
	t.Helper()
	Must(t, c.Socket.SetReadDeadline(time.Now().Add(Patience)))
	got, err := c.In.ReadByte()
	Must(t, err)
	Same(t, "the answer to SSLRequest", got, want)
}

// byAddress turns the rules on: 192.0.2.0/24 and 2001:db8::/32 may log in, and the console's user.
func byAddress(l *Lab) {
	writeFile(l, "hba", "host all ops 127.0.0.1/32 trust\nlocal all all trust\nhost all all 192.0.2.0/24 trust\nhost all all 2001:db8::/32 trust\n")
	l.Pooler.Edit(l.T, func(s string) string {
		return strings.Replace(s, `auth_type = "trust"`, "auth_type = \"hba\"\nauth_hba_file = \"hba\"", 1)
	})
	reload(l)
}

// prefixed sends a header in one piece with the first bytes that are written.
type prefixed struct {
	net.Conn
	header string
}

func (p *prefixed) Write(b []byte) (int, error) {
	_, err := p.Conn.Write(append([]byte(p.header), b...))
	p.header = ""
	return len(b), err
}

// The address of a header is the client's for the rules, the server, the console and the log, however the header is cut.
func TestProxyHeaderNamesTheClient(t *testing.T) {
	t.Parallel()
	ca := testcert.New(t)
	l := NewLab(t, "15", TLSLines("allow", ca.Issue("fencepost", nil), balancerListed, "application_name_add_host = true", "log_connections = true", "event_loops = 2")...)
	byAddress(l)
	known := func(c *Raw, client string) {
		t.Helper()
		c.Hears(t, client, loggedIn)
		c.Asks(t, "SHOW application_name", "app - "+client)
		if rows := l.Rows("SHOW CLIENTS"); !slices.ContainsFunc(rows, func(r product.Row) bool { return net.JoinHostPort(r["addr"], r["port"]) == client }) {
			t.Errorf("SHOW CLIENTS lacks %s: %v", client, rows)
		}
		Await(t, "the log has "+client, func() bool { return len(l.Pooler.Lines(time.Time{}, "client logged in", `"`+client+`"`)) > 0 })
	}
	for header, client := range map[string]string{
		"PROXY TCP4 192.0.2.1 10.0.0.9 1 6432\r\n": "192.0.2.1:1", "PROXY TCP6 2001:db8::2 ::1 2 6432\r\n": "[2001:db8::2]:2",
		headerOf("192.0.2.3:3"): "192.0.2.3:3", headerOf("[2001:db8::4]:4"): "[2001:db8::4]:4", headerOf("[::ffff:192.0.2.5]:5"): "192.0.2.5:5",
	} {
		c := balanced(t, l.Pooler, header+loginPacket())
		known(c, client)
		c.Socket.Close()
		c = balanced(t, l.Pooler, "")
		for part := range slices.Chunk([]byte(header+loginPacket()), 9) {
			Must(t, c.Write(part))
			<-time.After(2 * time.Millisecond) // so that the parts are read one by one
		}
		known(c, client)
	}
	secure := &tls.Config{RootCAs: ca.Pool, ServerName: "fencepost", NextProtos: []string{"postgresql"}}
	asked, direct := balanced(t, l.Pooler, headerOf("192.0.2.6:6")+string(AskTLS)), balanced(t, l.Pooler, "")
	direct.Socket = &prefixed{direct.Socket, headerOf("192.0.2.7:7")}
	inTLS := func(c *Raw) *Raw {
		c.Socket = tls.Client(c.Socket, secure)
		c.In.Reset(c.Socket)
		Must(t, c.Write([]byte(loginPacket())))
		return c
	}
	known(inTLS(direct), "192.0.2.7:7")
	answersTLS(asked, t, 'S')
	known(inTLS(asked), "192.0.2.6:6")

	isRefused(balanced(t, l.Pooler, headerOf("198.51.100.1:1")+loginPacket()), t, `no rule for host "198.51.100.1"`)
	unix := headerStart + "\x21\x31\x00\xd8" + strings.Repeat("\x00", 216)
	for _, header := range []string{headerLocal, "PROXY UNKNOWN\r\n", unix} {
		isRefused(balanced(t, l.Pooler, header+loginPacket()), t, `no rule for host "`+balancerAddr+`"`)
	}
}

// Health checks leave no trace. Each fault ends its own connection, and has one line in the log. A reload changes who must send a header.
func TestProxyHeaderIsRefused(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp(WorkDir, "s")
	Must(t, err)
	lines := TLSLines("allow", testcert.New(t).Issue("fencepost", nil), balancerListed, fmt.Sprintf("unix_socket_dir = %q", dir), `client_login_timeout = "0s"`)
	l := NewLab(t, "15", lines[:len(lines)-1]...) // with log_pooler_errors
	p, header := l.Pooler, headerOf("192.0.2.1:1")
	session, patient := balanced(t, p, header+loginPacket()), balanced(t, p, header)
	session.Hears(t, "login", loggedIn)
	for _, first := range []string{"", headerLocal, "PROXY UNKNOWN\r\n", header, headerLocal + string(AskTLS)} {
		c := balanced(t, p, first)
		if strings.HasSuffix(first, string(AskTLS)) {
			answersTLS(c, t, 'S')
		}
		Must(t, c.Socket.(*net.TCPConn).CloseWrite())
		c.Hears(t, "a health check", "EOF")
	}

	isRefused(balanced(t, p, "PROXY TCP4 192.0.2.1\r\n"+loginPacket()), t, "two addresses and two ports")
	slow, silent := balanced(t, p, header[:20]), balanced(t, p, "")
	isRefused(balanced(t, p, "PROXY "+strings.Repeat("x", 200)), t, "longer than 107 bytes")
	isRefused(balanced(t, p, headerStart+"\x21\x11\xff\xff"), t, "more than 4096 bytes")
	isRefused(balanced(t, p, loginPacket()), t, "must begin with a PROXY header")
	isRefused(balanced(t, p, "GET / HTTP/1.0\r\n\r\n"), t, "must begin with a PROXY header")
	isRefused(balanced(t, p, header+header+loginPacket()), t, "not accepted here")
	socket := fmt.Sprintf("%s/.s.PGSQL.%d", dir, l.Transaction().Port())
	for network, to := range map[string]string{"tcp": p.Addr, "unix": socket} {
		isRefused(connectWith(t, new(net.Dialer), network, to, header+loginPacket()), t, "not accepted here")
		isRefused(connectWith(t, new(net.Dialer), network, to, "PROXY UNKNOWN\r\n"+loginPacket()), t, "not accepted here")
		connectWith(t, new(net.Dialer), network, to, loginPacket()).Hears(t, network, loggedIn)
	}
	isRefused(slow, t, "not complete in time")
	isRefused(silent, t, "not complete in time")
	Must(t, patient.Write([]byte(loginPacket())))
	patient.Hears(t, "the header's time limit ends with the header", loggedIn)
	Await(t, "the log", func() bool { return len(p.Lines(time.Time{}, refusedHeader, "not accepted here")) > 0 })
	Same(t, "the first line is of the first fault", len(p.Lines(time.Time{}, refusedHeader, "two addresses", `"count":1`)), 1)
	Same(t, "lines", len(p.Lines(time.Time{}, refusedHeader)), 3)
	Same(t, "lines about TLS", len(p.Lines(time.Time{}, "TLS handshake")), 0)

	p.Edit(t, func(s string) string { return strings.Replace(s, balancerAddr+"/32", "127.0.0.3", 1) })
	reload(l)
	isRefused(balanced(t, p, header+loginPacket()), t, "not accepted here")
	balanced(t, p, loginPacket()).Hears(t, "not listed any more", loggedIn)
	connectWith(t, dialerFrom("127.0.0.3"), "tcp", p.Addr, header+loginPacket()).Hears(t, "listed", loggedIn)
	session.Asks(t, "SELECT 1", "1")
}

// A cancel follows its header. A peer has none to send, although its address is among the balancers'.
func TestProxyHeaderAndCancels(t *testing.T) {
	t.Parallel()
	n, db := NewDatabase(t, "15")
	start := func(sections string, lines ...string) *Pooler {
		lines = TLSLines("allow", testcert.New(t).Issue("fencepost", nil), append(lines, `proxy_protocol_networks = ["127.0.0.0/8"]`)...)
		return StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: lines, Sections: sections})
	}
	owner, alone := start("", "peer_id = 1"), start("")
	other := start(fmt.Sprintf("[peers.1]\naddr = %q", owner.Addr), "peer_id = 2")
	l, header := &Lab{T: t, Node: n, DB: db}, headerOf("192.0.2.1:1")
	for _, way := range []struct{ of, by *Pooler }{{alone, alone}, {owner, other}} {
		c := balanced(t, way.of, header+loginPacket())
		c.Hears(t, "login", loggedIn)
		Must(t, c.Send(Query("DO 'BEGIN PERFORM pg_sleep(60); END'")))
		l.Eventually(1, "wait_event = 'PgSleep'")
		request := string(wire.AppendCancelRequest(nil, wire.CancelKey{PID: c.PID, Secret: c.Secret}))
		if way.of == alone {
			balanced(t, alone, request).Hears(t, "without header and peer_id", "EOF")
			Same(t, "statements that still run", l.Backends("wait_event = 'PgSleep'"), 1)
		}
		balanced(t, way.by, header+request).Hears(t, "the canceller", "EOF")
		c.Hears(t, "the client", "E[57014] Z[I]")
	}
	isRefused(balanced(t, owner, loginPacket()), t, "must begin with a PROXY header")
}

// When too many connections are silent, the busiest clients lose theirs: not the balancer, whose address they all share before their headers.
// The test is timed because its silent connections must stay within the time limits for a header and for a login.
func TestTimedProxyHeaderAndFloods(t *testing.T) {
	p := NewLab(t, "15", balancerListed, "max_client_conn = 5").Pooler
	oldest := balanced(t, p, headerOf("192.0.2.1:1"))
	var flood, burst []*Raw
	for i := range 1100 {
		flood = append(flood, balanced(t, p, headerOf(fmt.Sprintf("198.51.100.%d:1", i%50))))
	}
	flood[0].Hears(t, "the flood's first", "EOF")
	for range 60 {
		burst = append(burst, balanced(t, p, ""))
	}
	answersTLS(balanced(t, p, headerLocal+string(AskTLS)), t, 'N') // all before it have been accepted
	for i, c := range burst {
		Must(t, c.Write([]byte(headerOf(fmt.Sprintf("203.0.113.%d:1", i))+string(AskTLS))))
	}
	for _, c := range burst {
		answersTLS(c, t, 'N')
	}
	Must(t, oldest.Write([]byte(loginPacket())))
	oldest.Hears(t, "the oldest of all", loggedIn)
}

// AWS and Azure send the header on health checks too, also in front of TLS.
func TestHealthCheckWithAHeader(t *testing.T) {
	t.Parallel()
	n, db := NewDatabase(t, "18")
	lines := TLSLines("allow", testcert.New(t).Issue("fencepost", nil), "proxy_protocol_networks = []")
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "log_pooler_errors") })
	l := &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: lines})}
	l.Command("SHOW VERSION") // Once the console answers, the HTTP port is open too.
	ready := func(header string, secure bool) string {
		nc, err := dialerFrom(balancerAddr).Dial("tcp", l.Pooler.HTTP)
		Must(t, err)
		defer nc.Close()
		Must(t, nc.SetDeadline(time.Now().Add(Patience)))
		var c net.Conn = &prefixed{nc, header}
		if secure {
			c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
		}
		_, err = fmt.Fprint(c, "GET /readyz HTTP/1.1\r\nHost: member\r\n\r\n")
		Must(t, err)
		line, err := bufio.NewReader(c).ReadString('\n')
		Must(t, err)
		return strings.TrimSpace(line)
	}
	Same(t, "a balancer that is not listed", ready(headerLocal, false), "HTTP/1.1 400 Bad Request")
	Await(t, "the line in the log", func() bool { return strings.Contains(l.Pooler.Log(), refusedHeader) })

	l.Pooler.Edit(t, func(s string) string { return ReplaceLine(s, "proxy_protocol_networks", balancerListed) })
	reload(l)
	for _, header := range []string{"", headerLocal, headerOf("192.0.2.1:1"), "PROXY TCP4 192.0.2.1 10.0.0.9 1 6433\r\n"} {
		for _, secure := range []bool{false, true} {
			Same(t, fmt.Sprintf("%q, TLS %t", header, secure), ready(header, secure), "HTTP/1.1 200 OK")
		}
	}
}

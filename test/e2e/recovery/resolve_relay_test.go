package recovery

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"fencepost/internal/wire"
	. "fencepost/test/e2e"
	"fencepost/test/kit/tcpproxy"
)

// dropPoint is where a commitRelay begins to drop the messages of a transaction.
type dropPoint string

const (
	dropsWriteAnswer  dropPoint = "the write's answer is dropped"
	dropsCommit       dropPoint = "the commit is dropped"
	dropsCommitAnswer dropPoint = "the commit's answer is dropped"
)

// A mark is a value such as "<17>" that only one client sends. It tells the relay which connection has that client's transaction.
var (
	markPattern        = regexp.MustCompile(`<\d+>`)
	transactionCommand = regexp.MustCompile(`\b(BEGIN|COMMIT|ROLLBACK)\b( TO)?`)
	// dollarQuoted matches the body of a DO block, whose BEGIN opens no transaction.
	dollarQuoted = regexp.MustCompile(`\$\$.*?\$\$`)
)

// commitRelay stands in front of a server, and drops the messages of chosen transactions. It recognizes a commit by the rules of the
// protocol, so it does not depend on what Fencepost adds to a transaction.
type commitRelay struct {
	addr string
	// inquiries is locked for as long as queries about a transaction's status must not reach the server.
	inquiries sync.RWMutex

	mu sync.Mutex // guards the fields below and all connections' fields; nothing blocks while it is held
	// marked has the first connection on which each mark was seen. Only there does what is planned for the mark happen.
	planned      map[string]dropPoint
	marked       map[string]*relayedConn
	inquiryCount int
}

type relayedConn struct {
	client, server net.Conn
	// statements and portals have the texts by name. That of a portal is followed by its mark, if a parameter is one.
	statements, portals map[string]string
	inBlock             bool
	// sentTypes has the type of each message to the server.
	sentTypes []byte

	point                       dropPoint
	dropsRequests, dropsAnswers bool
	// hasDropped is set when the message that point names has been dropped.
	hasDropped bool
	// staysOpenAtServer keeps the server from noticing that the other side has closed.
	staysOpenAtServer bool
}

func startCommitRelay(t testing.TB, server string) *commitRelay {
	t.Helper()
	r := &commitRelay{planned: map[string]dropPoint{}, marked: map[string]*relayedConn{}}
	r.addr = tcpproxy.Listen(t, tcpproxy.AnyPort, tcpproxy.To(server, r.serve))
	return r
}

// serve ends when the server closes its connection.
func (r *commitRelay) serve(client, server net.Conn) {
	c := &relayedConn{client: client, server: server, statements: map[string]string{}, portals: map[string]string{}}
	go r.carryRequests(c) // ends with the client's connection
	carryMessages(server, client, func(message []byte) bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return c.passesAnswer(message)
	})
}

func (r *commitRelay) carryRequests(c *relayedConn) {
	startup, _ := readPacket(c.client, 4)
	c.server.Write(startup)
	carryMessages(c.client, c.server, func(message []byte) bool {
		isInquiry := bytes.Contains(message, []byte("THEN txid_status(")) // A monitor's probe calls that function too.
		if isInquiry {
			r.inquiries.RLock()
			defer r.inquiries.RUnlock()
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if isInquiry {
			r.inquiryCount++
		}
		return r.passesRequest(c, message)
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if !c.staysOpenAtServer {
		c.server.(*net.TCPConn).CloseWrite()
	}
}

func carryMessages(from, to net.Conn, passes func(message []byte) bool) {
	in := bufio.NewReader(from)
	out := bufio.NewWriter(to)
	for {
		message, err := readPacket(in, wire.HeaderSize)
		if err != nil {
			return
		}
		if passes(message) {
			out.Write(message)
		}
		if in.Buffered() == 0 {
			out.Flush()
		}
	}
}

// readPacket reads a message or a startup packet, whose header ends with its length.
func readPacket(from io.Reader, headerSize int) ([]byte, error) {
	header := make([]byte, headerSize)
	if _, err := io.ReadFull(from, header); err != nil {
		return nil, err
	}
	body := make([]byte, binary.BigEndian.Uint32(header[headerSize-4:])-4)
	_, err := io.ReadFull(from, body)
	return slices.Concat(header, body), err
}

func (r *commitRelay) passesRequest(c *relayedConn, message []byte) bool {
	sql, commits := c.follow(message)
	mark := markPattern.FindString(sql)
	if mark != "" && r.marked[mark] == nil {
		r.marked[mark] = c
		c.point = r.planned[mark]
	}
	switch {
	case c.point == dropsWriteAnswer, c.point == dropsCommitAnswer && commits:
		c.dropsAnswers = true
	case c.point == dropsCommit && commits:
		c.dropsRequests = true
		c.dropsAnswers = true
		c.hasDropped = true
	}
	return !c.dropsRequests
}

// follow returns the SQL that a message runs, and whether it commits. Commands that control a transaction must be in capitals.
func (c *relayedConn) follow(message []byte) (sql string, commits bool) {
	c.sentTypes = append(c.sentTypes, message[0])
	first, rest, _ := strings.Cut(string(message[wire.HeaderSize:]), "\x00")
	second, rest, _ := strings.Cut(rest, "\x00")
	switch message[0] {
	case wire.MsgParse:
		c.statements[first] = second
	case wire.MsgBind:
		c.portals[first] = c.statements[second] + markPattern.FindString(rest)
	case wire.MsgExecute:
		sql = c.portals[first]
	case wire.MsgQuery:
		sql = first
	}
	for _, command := range transactionCommand.FindAllString(dollarQuoted.ReplaceAllString(sql, ""), -1) {
		c.inBlock = command == "BEGIN" || command == "ROLLBACK TO"
		commits = commits || command == "COMMIT"
	}
	endsRequest := message[0] == wire.MsgQuery || message[0] == wire.MsgSync
	return sql, commits || endsRequest && !c.inBlock
}

func (c *relayedConn) passesAnswer(message []byte) bool {
	if !c.dropsAnswers {
		return true
	}
	endsCommit := message[0] == wire.MsgReadyForQuery || string(message[wire.HeaderSize:]) == "COMMIT\x00"
	if endsCommit || c.point == dropsWriteAnswer {
		c.hasDropped = true
	}
	return false
}

func (r *commitRelay) plan(mark string, point dropPoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.planned[mark] = point
	delete(r.marked, mark)
}

func (r *commitRelay) hasDropped(mark string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.marked[mark] != nil && r.marked[mark].hasDropped
}

// disconnect ends the connection that has a mark.
func (r *commitRelay) disconnect(mark string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.marked[mark].client.Close()
}

// disconnectHalf ends that connection for Fencepost only, and returns the half that the server still reads.
func (r *commitRelay) disconnectHalf(mark string) (server net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.marked[mark]
	c.staysOpenAtServer = true
	c.client.Close()
	return c.server
}

// takeSentTypes returns the types of the messages that the connection with a mark has carried to the server since the last call.
func (r *commitRelay) takeSentTypes(mark string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	types := string(r.marked[mark].sentTypes)
	r.marked[mark].sentTypes = nil
	return types
}

// holdInquiries keeps Fencepost from finding out the status of any transaction until release is called.
func (r *commitRelay) holdInquiries(t testing.TB) (release func()) {
	r.inquiries.Lock()
	release = sync.OnceFunc(r.inquiries.Unlock)
	t.Cleanup(release)
	return release
}

// awaitInquiries waits until Fencepost has sent n more queries about the status of a transaction.
func (r *commitRelay) awaitInquiries(t testing.TB, n int) {
	t.Helper()
	count := func() int {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.inquiryCount
	}
	wanted := count() + n
	Await(t, "Fencepost checks the transaction again", func() bool { return count() >= wanted })
}

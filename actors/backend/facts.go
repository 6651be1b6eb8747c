package backend

import (
	"net/netip"
	"time"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/backend/reportedpid"
	"fencepost/internal/conversation"
)

// ID names the connection in the log and the console.
func (b *Backend) ID() uint64 { return b.id }

// Owner is the lane's record of the backend.
func (b *Backend) Owner() any { return b.owner }

// Conversation knows which answers the server owes. The holder tells it of every message that it sends.
func (b *Backend) Conversation() *conversation.Conversation { return &b.conversation }

// Statements are those that are prepared on the server under Fencepost's names. The holder tells them of every message about one.
func (b *Backend) Statements() *prepared.Cache { return &b.statements }

// ReportedPID is nil until pg_backend_pid() has reported the server process to a client.
func (b *Backend) ReportedPID() *reportedpid.Process { return b.reportedPID }

// SetReportedPID is called by the holder at the first such report. The backend removes p from its registry when the connection ends.
func (b *Backend) SetReportedPID(p *reportedpid.Process) { b.reportedPID = p }

// AllowWrites is called by the lane. It says whether the server is the elected primary for the present or next holder.
func (b *Backend) AllowWrites(allowed bool) { b.writes = allowed }

// Writes returns what AllowWrites was given.
func (b *Backend) Writes() bool { return b.writes }

// Garbled reports whether the connection has ended with a protocol violation or a panic, so that its conversation cannot be trusted.
func (b *Backend) Garbled() bool { return b.garbled }

// Silent reports whether the connection was closed because its server, a standby, has stopped answering.
func (b *Backend) Silent() bool { return b.silent }

// Host is the configured host the backend was opened to.
func (b *Backend) Host() string { return b.target.Host }

// LastCode is the SQLSTATE of the FATAL error, or else of the warning, with which the server announced its end; "" if it sent none.
func (b *Backend) LastCode() string { return b.lastCode }

// Farewell reports whether the server has sent a FATAL error: its client, to whom it went, need not be told of the end. A
// warning tells a client nothing that it acts on: a server in an immediate shutdown, or one that stops waiting for a
// synchronous standby, sends no more than that.
func (b *Backend) Farewell() bool { return b.saidFatal }

// Login is what the server said at login; nil before. Not to be changed.
func (b *Backend) Login() *Login { return b.login }

// Proof is what the server said of itself last on this connection; nil if it was not asked, or if it said something since
// that makes it void. Not to be changed.
func (b *Backend) Proof() *Proof { return b.proof }

// Shadowed reports whether the server named another process as the one that serves this connection than at login: another
// pooler is in between, and the answer to one query says nothing about the next.
func (b *Backend) Shadowed() bool { return b.shadowed }

// OpenedAt is when the login finished.
func (b *Backend) OpenedAt() time.Time { return b.opened.ToTime() }

// Addrs are the server's and our address of the connection.
func (b *Backend) Addrs() (remote, local netip.AddrPort) {
	if b.conn == nil {
		return hostPort(b.addr), netip.AddrPort{}
	}
	return b.conn.RemoteAddr(), b.conn.LocalAddr()
}

// Resting reports whether the backend is idle, and its server has not begun to say anything.
func (b *Backend) Resting() bool {
	return b.phase == idle && b.AtBoundary() && len(b.conn.Stashed()) == 0
}

// AtBoundary reports whether the last answer that has passed ends a message.
func (b *Backend) AtBoundary() bool { return b.conversation.AtMessageBoundary() }

// Queued is the number of bytes written and not taken by the kernel.
func (b *Backend) Queued() int {
	if b.conn == nil {
		return 0
	}
	return b.conn.Queued()
}

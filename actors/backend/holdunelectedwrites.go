package backend

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"fencepost/internal/conversation"
	"fencepost/internal/eventloop"
	"fencepost/internal/wire"
)

// A standby that is promoted accepts writes on its existing connections, perhaps before any monitor has seen the promotion. The server may
// never be elected, and then those writes are lost. Its answer to a request that may write is therefore left unread until the host is
// elected. If the host is not elected in time, the connection is closed, and the holder treats the request like any other that has lost its
// server (docs/dev/decisions/0069-writes-on-a-promoted-standby.md).

// electionWaitTimeout is how long an answer waits for the election of its host. A monitor that can reach the host needs a few milliseconds,
// or half a second if it has to reconnect.
const electionWaitTimeout = 2 * time.Second

var errNotElected = errors.New("the server was promoted and is not the elected primary, so its answer to a possible write was dropped")

// UnelectedHostState is what the shard knows of a host that is not elected.
type UnelectedHostState uint8

// The states of a host that is not elected.
const (
	// SeenAsStandby means that the shard has not seen the host out of recovery.
	SeenAsStandby UnelectedHostState = iota
	// SeenPromoted means that the shard has seen the host out of recovery.
	SeenPromoted
	// ReadOnlyPrimary means that the host is the primary, but is read-only by its own settings and serves reads.
	ReadOnlyPrimary
)

// promotionState is what a backend knows about the promotion of its server.
type promotionState struct {
	// outOfRecovery says that the server has shown on this connection that it is not a standby.
	outOfRecovery bool
	// electionTimer is armed while an answer waits for the election. The connection is not read meanwhile.
	electionTimer eventloop.Timer
	// electionTimedOut says that the connection was closed because the host was not elected within electionWaitTimeout.
	electionTimedOut bool
}

// IsHostUnelected reports whether the holder got b as a connection to a host other than the elected primary, usually a standby, and that
// host has not been elected since. It is always false if Target.HostState is nil, as for a host with the role any or a replication
// connection.
func (b *Backend) IsHostUnelected() bool { return !b.writes && b.target.HostState != nil }

// WasClosedForUnelectedWrite reports whether b was closed because its server answered a possible write and was not elected.
func (b *Backend) WasClosedForUnelectedWrite() bool { return b.promotion.electionTimedOut }

// passUntilUnelectedWrite implements electionRule. It returns how many of the answers may go to the client now. It holds back the answer to
// a possible write if the server has been promoted, or may turn out to be, and is not the elected primary.
func (b *Backend) passUntilUnelectedWrite(answers conversation.Answers) int {
	if !b.IsHostUnelected() || !b.holding.client.MayHaveWritten() {
		return len(answers)
	}
	if b.needsElection(answers) {
		b.awaitElection()
		return 0
	}
	// PostgreSQL reports in_hot_standby only just before ReadyForQuery, so that report may still follow the last command tag.
	last := len(answers) - 1
	for last > 0 && answers[last].Type == wire.MsgParameterStatus {
		last--
	}
	isUndecided := answers[last].Type == wire.MsgCommandComplete && (last > 0 || b.conversation.NextCompletionMayEndRequest())
	if isUndecided && answers[last:].TotalBytes() <= maxLookaheadBytes {
		return last
	}
	return len(answers)
}

// needsElection reports whether the answers come from a server that accepts writes, and so must wait for its election. When answers first
// show a promotion, it sends Promoted to the lane, so that the monitors probe the hosts at once.
func (b *Backend) needsElection(answers conversation.Answers) bool {
	hasWritten := slices.ContainsFunc(answers, showsWrite)
	showsPromotion := hasWritten || slices.ContainsFunc(answers, reportsPromotion)
	if showsPromotion && !b.promotion.outOfRecovery {
		b.promotion.outOfRecovery = true
		b.send(&Promoted{Backend: b, At: time.Now()})
	}
	switch b.target.HostState() {
	case ReadOnlyPrimary: // The host refuses writes like a standby, unless the client overrides the read-only setting.
		return hasWritten
	case SeenPromoted:
		return true
	}
	return b.promotion.outOfRecovery
}

// showsWrite reports whether an answer proves by itself that the server has accepted a write, which a standby would have refused. A write
// inside a function does not show.
func showsWrite(a conversation.Answer) bool {
	return a.StartsMessage(wire.MsgCopyInResponse) || a.StartsMessage(wire.MsgCommandComplete) && tagShowsWrite(a.Body())
}

func reportsPromotion(a conversation.Answer) bool {
	if !a.StartsMessage(wire.MsgParameterStatus) {
		return false
	}
	name, value, _ := wire.ParameterStatus(a.Body())
	return string(name) == inHotStandbyParam && string(value) == "off"
}

// inHotStandbyParam is the parameter by which PostgreSQL 14 and newer reports whether it is in recovery.
const inHotStandbyParam = "in_hot_standby"

// tagShowsWrite reports whether a command tag is one of the common tags that a standby never sends. Such a tag shows a promotion on every
// version of PostgreSQL, and before the request has ended. A row count of 0 proves nothing, because a rewrite rule may have replaced the
// statement.
func tagShowsWrite(body []byte) bool {
	tag := bytes.TrimSuffix(body, []byte{0})
	command, _, _ := bytes.Cut(tag, []byte(" "))
	switch string(command) {
	case "INSERT", "UPDATE", "DELETE", "MERGE":
		return !bytes.HasSuffix(tag, []byte(" 0"))
	case "ALTER":
		return string(tag) != "ALTER SYSTEM"
	case "CREATE", "DROP", "TRUNCATE", "GRANT", "REVOKE", "COMMENT", "REFRESH", "NOTIFY":
		return true
	}
	return string(tag) == "PREPARE TRANSACTION" || string(tag) == "COMMIT PREPARED"
}

// awaitElection stops reading from the server until the host is elected or the holder leaves. After electionWaitTimeout it closes the
// connection.
func (b *Backend) awaitElection() {
	b.conn.Pause()
	b.promotion.electionTimer.Fire = func() {
		b.mb.Run(func() {
			b.promotion.electionTimedOut = true
			b.end(true, errNotElected)
		})
	}
	b.loop.SetTimer(&b.promotion.electionTimer, electionWaitTimeout)
}

// resumeIfElected resumes reading from the server if an answer has waited for the election of its host, and the host is now elected.
func (b *Backend) resumeIfElected() {
	if b.promotion.electionTimer.Armed() && !b.IsHostUnelected() {
		b.loop.StopTimer(&b.promotion.electionTimer)
		b.conn.Resume()
	}
}

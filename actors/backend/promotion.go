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

// A standby that is promoted takes writes on the connections that it already has, perhaps before any monitor has seen that. It may
// never be elected, and then those writes are lost. So its answer to a request that may write is left unread until the host is
// elected. If that does not happen in time the connection is closed, and the holder treats the request as any other that has lost
// its server (docs/dev/decisions/0069-writes-on-a-promoted-standby.md).

// electionWait is how long an answer waits for the election of its host. A monitor that can reach the host needs a few milliseconds,
// or half a second if it has to reconnect.
const electionWait = 2 * time.Second

var errNotElected = errors.New("the server was promoted and is not the elected primary, so its answer to a possible write was dropped")

// HostState is what the shard knows of a host that is not elected.
type HostState uint8

// The states of a host.
const (
	// SeenAsStandby is that of a host that the shard has not seen out of recovery.
	SeenAsStandby HostState = iota
	// SeenPromoted is that of a host that the shard has seen out of recovery.
	SeenPromoted
	// ReadOnlyPrimary is that of the primary while it is read-only by its own settings and serves reads.
	ReadOnlyPrimary
)

// promotion is what a backend knows about the promotion of its server.
type promotion struct {
	// outOfRecovery says that the server has shown on this connection that it is not a standby.
	outOfRecovery bool
	// timer is armed while an answer waits for the election. The connection is not read meanwhile.
	timer eventloop.Timer
	// notElected says that the connection was closed because that wait was in vain.
	notElected bool
}

// Unelected reports whether the holder got b as a connection to a standby, and its host has not been elected since.
func (b *Backend) Unelected() bool { return !b.writes && b.target.HostState != nil }

// PromotedInVain reports whether b was closed because its server answered a possible write and was not elected.
func (b *Backend) PromotedInVain() bool { return b.promotion.notElected }

// passUntilUnelectedWrite is the electionRule.
func (b *Backend) passUntilUnelectedWrite(answers conversation.Answers) int {
	if !b.Unelected() || !b.holding.client.MayHaveWritten() {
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
	isUndecided := answers[last].Type == wire.MsgCommandComplete && (last > 0 || b.conversation.ReadyMayFollow())
	if isUndecided && answers[last:].Size() <= maxLookahead {
		return last
	}
	return len(answers)
}

// needsElection reports whether answers come from a server that takes writes. If that is news, it tells the lane, so that the
// monitors check the hosts at once.
func (b *Backend) needsElection(answers conversation.Answers) bool {
	hasWritten := slices.ContainsFunc(answers, showsWrite)
	showsPromotion := hasWritten || slices.ContainsFunc(answers, reportsPromotion)
	if showsPromotion && !b.promotion.outOfRecovery {
		b.promotion.outOfRecovery = true
		b.send(&Promoted{Backend: b, At: time.Now()})
	}
	switch b.target.HostState() {
	case ReadOnlyPrimary: // it refuses writes like a standby, unless the client overrides its setting
		return hasWritten
	case SeenPromoted:
		return true
	}
	return b.promotion.outOfRecovery
}

// showsWrite reports whether an answer is to a statement that a standby would have refused.
func showsWrite(a conversation.Answer) bool {
	return a.Is(wire.MsgCopyInResponse) || a.Is(wire.MsgCommandComplete) && tagShowsWrite(a.Body())
}

func reportsPromotion(a conversation.Answer) bool {
	if !a.Is(wire.MsgParameterStatus) {
		return false
	}
	name, value, _ := wire.ParameterStatus(a.Body())
	return string(name) == hotStandby && string(value) == "off"
}

// hotStandby is the parameter by which PostgreSQL 14 and newer reports whether it is in recovery.
const hotStandby = "in_hot_standby"

// tagShowsWrite reports whether a command tag is one that no standby sends. It shows a promotion on every version of PostgreSQL,
// and before the request has ended. A count of 0 proves nothing, because a rule may have replaced the statement.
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

// awaitElection leaves the server unread until the host is elected, the holder leaves, or electionWait is over.
func (b *Backend) awaitElection() {
	b.conn.Pause()
	b.promotion.timer.Fire = func() {
		b.mb.Run(func() {
			b.promotion.notElected = true
			b.end(true, errNotElected)
		})
	}
	b.loop.SetTimer(&b.promotion.timer, electionWait)
}

// resumeIfElected lets an answer through that has waited for the election of its host.
func (b *Backend) resumeIfElected() {
	if b.promotion.timer.Armed() && !b.Unelected() {
		b.loop.StopTimer(&b.promotion.timer)
		b.conn.Resume()
	}
}

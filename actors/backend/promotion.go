package backend

import (
	"bytes"
	"errors"
	"time"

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

// guardsWrite reports whether the server's next bytes may acknowledge a write that must not be acknowledged.
func (b *Backend) guardsWrite() bool {
	return b.Unelected() && b.holding.lease != nil && b.holding.lease.MayHaveWritten()
}

// receiveGuarded takes a chunk of the answer to a request that may write.
func (b *Backend) receiveGuarded(p []byte) {
	answer := previewAnswer(b.scanner, p)
	mustWait := b.needsElection(answer)
	passing := answer.undecidedAt
	if mustWait {
		passing = answer.firstBoundary // the client could not read an error in the middle of a message
	}
	if passing == len(p) {
		b.receive(p)
		return
	}
	b.deliver(p[:passing])
	rest := p[passing:]
	reportMayFollow := len(rest) <= maxReadBody && (answer.incomplete || b.tracker.ReadyMayFollow())
	switch {
	case b.phase == gone:
	case mustWait && b.guardsWrite():
		b.awaitElection(rest)
	case reportMayFollow && b.guardsWrite():
		b.conn.Stash(rest)
	default:
		b.receive(rest)
	}
}

// needsElection reports whether an answer comes from a server that takes writes. If that is news, it tells the lane, so that the
// monitors check the hosts at once.
func (b *Backend) needsElection(answer answerPreview) bool {
	showsPromotion := answer.showsWrite || answer.reportsPromotion
	if showsPromotion && !b.promotion.outOfRecovery {
		b.promotion.outOfRecovery = true
		b.send(&Promoted{Backend: b, At: time.Now()})
	}
	switch b.target.HostState() {
	case ReadOnlyPrimary: // it refuses writes like a standby, unless the client overrides its setting
		return answer.showsWrite
	case SeenPromoted:
		return true
	}
	return b.promotion.outOfRecovery
}

// answerPreview describes a chunk that has not been noted yet.
type answerPreview struct {
	// showsWrite says that the chunk has the answer to a statement that a standby would have refused.
	showsWrite bool
	// reportsPromotion says that it has the report in_hot_standby = off.
	reportsPromotion bool
	// firstBoundary is where the message ends that an earlier chunk has begun; 0 if there is none.
	firstBoundary int
	// undecidedAt is where a CommandComplete begins that ends the chunk, apart from reports of parameters. PostgreSQL reports
	// in_hot_standby only just before ReadyForQuery, so that report may still follow. It is the chunk's length if there is none.
	undecidedAt int
	// incomplete says that the chunk ends inside a message that has to be seen whole, at or after undecidedAt.
	incomplete bool
}

// previewAnswer reads p with a copy of the connection's scanner.
func previewAnswer(scanner wire.Scanner, p []byte) answerPreview {
	preview := answerPreview{undecidedAt: len(p)}
	for at := 0; at < len(p); {
		begins := scanner.AtBoundary()
		m, n, err := scanner.Next(p[at:])
		if err != nil {
			break // the real scanner finds the same error
		}
		switch {
		case !begins:
			preview.firstBoundary = at + n
		case p[at] == wire.MsgCommandComplete:
			preview.undecidedAt = at
			preview.incomplete = !m.Last
			preview.showsWrite = preview.showsWrite || m.Last && tagShowsWrite(m.Body)
		case p[at] == wire.MsgParameterStatus && m.Last:
			name, value, _ := wire.ParameterStatus(m.Body)
			preview.reportsPromotion = preview.reportsPromotion || string(name) == hotStandby && string(value) == "off"
		case p[at] == wire.MsgParameterStatus:
			preview.undecidedAt = min(preview.undecidedAt, at)
			preview.incomplete = true
		default:
			preview.undecidedAt = len(p)
			preview.showsWrite = preview.showsWrite || p[at] == wire.MsgCopyInResponse
		}
		at += n
	}
	return preview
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

// awaitElection leaves p and all that follows unread until the host is elected, the holder leaves, or electionWait is over.
func (b *Backend) awaitElection(p []byte) {
	b.conn.Stash(p)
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

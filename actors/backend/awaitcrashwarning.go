package backend

import (
	"time"

	"fencepost/internal/monotime"
)

// When a server process dies, for example by the kernel's OOM killer, PostgreSQL ends all other sessions with the warning 57P02. The
// connection of the dead process closes first, and without a warning. Its request must not be sent again, because it could crash a server
// once more. The holder is therefore notified of a close without a warning only after the warnings on other connections have had time to
// arrive.

// crashWarningDelay is how long a backend that was closed without a warning waits for crash warnings (57P02) to arrive on other
// connections.
const crashWarningDelay = 100 * time.Millisecond

// isMidRequestWithoutWarning reports whether a client's request is unanswered, and the server has not announced the end of the connection.
// It returns false if Fencepost has asked for that end itself, or if the session suppresses warnings.
func (b *Backend) isMidRequestWithoutWarning() bool {
	servesClient := b.phase == held && b.holding.client != nil
	isUnwarned := b.lastCode == "" && !b.terminated
	return servesClient && b.conversation.PendingCount() > 0 && isUnwarned && !b.hidesWarnings()
}

// hidesWarnings reports whether client_min_messages suppresses warnings in this session. If so, the absence of a crash warning proves
// nothing.
func (b *Backend) hidesWarnings() bool {
	settings := b.Session.UnreportedSettings()
	if b.PreludeMayStillFail() { // The server keeps the prelude's answers back until it has answered the request.
		settings = b.prelude.settings
	}
	if level, isSet := settings.Value("client_min_messages"); isSet {
		return level == "error"
	}
	return b.login.Origin.HidesWarnings
}

// endAfterCrashWarnings closes the socket, but ends the backend only after crashWarningDelay. Until then the backend behaves as if the
// server's close had not arrived yet.
func (b *Backend) endAfterCrashWarnings(why error) {
	b.conn.Close()
	b.closedUnwarnedAt = b.clock.Now()
	b.delayedEnd.Fire = func() { b.mb.Run(func() { b.end(false, why) }) }
	b.loop.SetTimer(&b.delayedEnd, crashWarningDelay)
}

// ClosedWithoutWarningAt is when the server closed the connection during a client's request, without first sending a message that announces
// the end. It is zero if that has not happened, or if the close proves nothing (see isMidRequestWithoutWarning).
func (b *Backend) ClosedWithoutWarningAt() monotime.Time { return b.closedUnwarnedAt }

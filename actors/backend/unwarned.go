package backend

import (
	"time"

	"fencepost/internal/mono"
)

// When a server process dies, as when the kernel kills it for its memory, PostgreSQL ends all other sessions with the warning 57P02.
// The connection of the dead process closes first, and without a warning. Its request must not be sent again, because it could crash
// a server once more. So the holder hears of such a close only when the warnings on other connections have had time to arrive.

// crashWarningDelay is how long those warnings may take.
const crashWarningDelay = 100 * time.Millisecond

// isUnwarnedAtWork reports whether a client's request is unanswered, and the server has not announced the end of the connection.
func (b *Backend) isUnwarnedAtWork() bool {
	servesClient := b.phase == held && b.holding.client != nil
	isUnwarned := b.lastCode == "" && !b.terminated
	return servesClient && b.conversation.Outstanding() > 0 && isUnwarned && !b.hidesWarnings()
}

// hidesWarnings reports whether client_min_messages keeps warnings from the session, so that their absence shows nothing.
func (b *Backend) hidesWarnings() bool {
	settings := b.Settings()
	if b.InPrelude() { // The server keeps the prelude's answers back until it has answered the request.
		settings = b.prelude.settings
	}
	if level, isSet := settings.Value("client_min_messages"); isSet {
		return level == "error"
	}
	return b.login.Origin.HidesWarnings
}

// endAfterCrashWarnings puts off the end of a closed connection. Until then it behaves as if the close were still on its way.
func (b *Backend) endAfterCrashWarnings(why error) {
	b.conn.Close()
	b.closedUnwarnedAt = b.clock.Now()
	b.delayedEnd.Fire = func() { b.mb.Run(func() { b.end(false, why) }) }
	b.loop.SetTimer(&b.delayedEnd, crashWarningDelay)
}

// ClosedUnwarnedAt is when the connection was closed without a warning during a client's request, or zero if it was not.
func (b *Backend) ClosedUnwarnedAt() mono.Time { return b.closedUnwarnedAt }

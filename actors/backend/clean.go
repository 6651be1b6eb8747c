package backend

import (
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/ownsql"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// cleanup is the state of bringing a backend to rest. Each step is one request; the next follows when the server is at
// rest again.
//
//	draining: the last holder's answers are read and dropped (CopyFail and Sync end what waits for the client)
//	rollingBack: an open transaction is rolled back
//	resetting: the reset query runs
type cleanup struct {
	step    cleanStep
	reset   string
	then    string // a second reset query
	limit   time.Duration
	discard bool      // the connection is closed after the first step
	rows    time.Time // when the present answer's first rows came

	// The request that the last holder has left running (abandoned.go).
	cancels     bool          // it is to be cancelled
	hurried     bool          // the connection is closed if it must not be
	spared      bool          // a check has said that it must not be
	outsidePool bool          // LeftPool was sent
	deadline    time.Time     // of the cancels; zero before the first
	wait        time.Duration // until the next cancel or check
}

type cleanStep uint8

const (
	draining cleanStep = iota + 1
	rollingBack
	resetting
)

// OwnQueryLimit is how long a pooled connection may take to answer a query of Fencepost's own before it is closed. It is long because
// a slow server is often a full one, where another program would take the place (docs/dev/decisions/0070-own-queries-ignore-defaults.md).
const OwnQueryLimit = 30 * time.Second

var errNotAtRest = errors.New("the server connection did not become idle in time after its client disconnected")

func (b *Backend) startCleaning(m *Clean) {
	if b.phase != idle && b.phase != left {
		return // lost meanwhile: Lost answers
	}
	b.phase = cleaning
	b.clean = cleanup{step: draining, reset: m.Reset, limit: m.Limit, discard: m.Discard || b.terminated}
	if m.Reset == "" {
		b.clean.reset = b.leftoversSQL()
	}
	if m.Shared {
		b.needsReset = b.needsReset || b.settings != state.Settings{} // else Settings would be wrong behind a query that resets some
		if first := b.leftoversSQL(); first != "" {
			b.clean.reset, b.clean.then = first, m.Reset
		}
	}
	mayFinish := m.Patient && !b.holding.wantsCancel
	mustFinish := b.holding.abandoned.CommitsInSteps && !b.holding.wantsCancel
	b.clean.cancels = m.Cancel || b.deps.CancelVanished() && !mayFinish && !mustFinish
	switch {
	case b.conversation.Outstanding() == 0:
		b.loop.SetTimer(&b.cleanLimit, OwnQueryLimit)
	case b.holding.standIn.isStopped:
		b.loop.SetTimer(&b.cleanLimit, m.Limit)
	case b.clean.cancels:
		b.beginCancels()
	case mustFinish:
		b.loop.SetTimer(&b.nextCancel, poolPatience)
	}
	b.endRequests()
	b.cleanNext()
}

const unlisten = "UNLISTEN *"

// leftoversSQL is the SQL that removes what the last holder has left in transaction or statement mode.
func (b *Backend) leftoversSQL() string {
	var reset []string
	if b.needsReset {
		reset = append(reset, state.Reset)
	}
	if b.statements.SQLNames() {
		reset = append(reset, "DEALLOCATE ALL") // only a client's EXECUTE knows these names, and the next client's must not
	}
	if len(reset) > 0 {
		reset = append([]string{ownsql.ReadCommitted}, reset...)
	}
	if b.listens {
		reset = append(reset, unlisten)
	}
	return strings.Join(reset, ";")
}

// endRequests ends what waits for the client: a COPY by CopyFail, an extended batch by a Sync. A batch that has not failed
// is made to fail first: its Sync would commit what the client sent and never confirmed, where PostgreSQL, when a
// connection ends, rolls back.
func (b *Backend) endRequests() {
	if b.IsExchanging() { // nothing may overtake the message that it holds back, and its end leads here again
		return
	}
	var out []byte
	hasFailed := b.conversation.Skipping()
	if b.conversation.CopyingIn() {
		hasFailed = true
		out = wire.AppendCopyFail(out, "the client has disconnected")
		b.conversation.Sent(wire.MsgCopyFail)
	}
	if b.conversation.NeedsSync() {
		if !hasFailed {
			out = append(out, failing...)
			b.conversation.Sent(wire.MsgParse)
		}
		out = wire.AppendSync(out)
		b.conversation.Sent(wire.MsgSync)
	}
	if len(out) > 0 {
		b.conn.Write(out)
	}
}

// failing is a Parse that no server can parse.
var failing = wire.AppendMessages(nil, &pgproto3.Parse{Query: "-- the client has disconnected\nFENCEPOST ROLLBACK"})

// cleanProgress goes on when the server has answered.
func (b *Backend) cleanProgress(seen Seen) {
	if seen.Failed && b.clean.step != draining {
		b.endUnclean(errors.New("the reset query failed"))
		return
	}
	switch now := b.loop.Now(); {
	case seen.Ready > 0:
		b.clean.rows = time.Time{}
	case !seen.Rows:
	case b.clean.rows.IsZero():
		b.clean.rows = now
	case (!b.clean.cancels || b.clean.spared) && now.Sub(b.clean.rows) > b.clean.limit:
		// Patience is for statements that do something; rows have lost their reader. PostgreSQL fails as soon as it cannot send.
		b.endUnclean(errNotAtRest)
		return
	}
	if b.clean.step == draining {
		b.endRequests() // a COPY may have begun, or an error skip to a Sync, after the client had left
	}
	b.cleanNext()
}

func (b *Backend) cleanNext() {
	if b.conversation.HasLostTrack() {
		b.end(true, errors.New("the server's outstanding answers are unknown"))
		return
	}
	if !b.conversation.AtRest() {
		return
	}
	b.loop.StopTimer(&b.nextCancel)
	if !b.cleanLimit.Armed() {
		b.loop.SetTimer(&b.cleanLimit, b.clean.limit)
	}
	switch {
	case !b.conversation.AtBoundary():
		// The rest of a message is still to come.
	case b.clean.discard:
		b.mayTerminate = true
		b.end(true, errors.New("the request of its disconnected client has ended"))
	case b.leases.Spoiled():
		b.end(true, errors.New("a cancel may still arrive for it"))
	case b.leases.InFlight() > 0:
		// A cancel on its way must hit neither the next holder nor the statements below: cancelEnded goes on.
	case b.conversation.MayOweReady():
		b.request("") // Its answer shows that the server has nothing more to say to the Syncs of a failed COPY.
	case b.conversation.Status() != wire.TxIdle && b.clean.step == draining:
		b.clean.step = rollingBack
		b.request("ROLLBACK")
	case b.conversation.Status() != wire.TxIdle:
		b.end(true, errors.New("the transaction could not be ended"))
	case b.clean.reset != "" && b.clean.reset != unlisten && b.login.Triggered.Fragile:
		b.mayTerminate = true
		b.end(true, errors.New("a reset would remove the session state from login triggers or connect_query"))
	case b.clean.reset != "" && b.clean.step != resetting:
		b.clean.step = resetting
		b.request(b.clean.reset)
	case b.clean.then != "":
		b.request(b.clean.then)
		b.clean.then = ""
	default:
		b.loop.StopTimer(&b.cleanLimit)
		b.noteReset(b.clean.reset)
		b.clean, b.needsReset, b.listens = cleanup{}, false, false
		b.becomeIdle()
		b.idleSince = b.clock.Now()
		b.reportCleaned(true)
		b.send(&Cleaned{Backend: b})
	}
}

// IsResetting reports whether a cleaning waits for its ROLLBACK or its reset query, and so for no request of the last holder.
func (b *Backend) IsResetting() bool { return b.phase == cleaning && b.clean.step != draining }

func (b *Backend) request(sql string) {
	b.prepareDiscard(sql)
	b.loop.SetTimer(&b.cleanLimit, OwnQueryLimit)
	b.conversation.Sent(wire.MsgQuery)
	b.conn.Write(wire.AppendQuery(nil, sql))
}

// cleanTooLong closes a connection whose present step has taken longer than its limit. A cancel on its way is waited for, since it has
// a limit of its own.
func (b *Backend) cleanTooLong() {
	if b.leases.InFlight() > 0 {
		b.loop.SetTimer(&b.cleanLimit, b.clean.limit)
		return
	}
	b.endUnclean(errNotAtRest)
}

// endUnclean closes a connection that could not be brought to rest. That is no loss, which would speak against the host: a
// client's leftovers alone can cause it.
func (b *Backend) endUnclean(why error) {
	b.deps.Log.Info().Uint64("backend", b.id).Str("host", b.target.Host).AnErr("cause", why).Msg("server connection closed: it could not be cleaned")
	b.end(true, why)
}

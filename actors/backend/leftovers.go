package backend

import (
	"strings"
	"sync/atomic"
	"time"

	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Leftovers are what a client may leave on a server connection that no question shows and that does not keep it there. They are removed
// when another client comes.
type Leftovers uint8

// The leftovers.
const (
	Unlisted Leftovers = 1 << iota // settings beyond Params and Settings
	Numbers                        // what currval and lastval return
	Plans                          // into which a value of the client's is folded
)

// Hold is a holder's wish to keep the connection for a moment between transactions, because it has drawn a number there that it may ask for.
type Hold struct {
	Wanted bool
	Since  time.Time // zero until its transaction is over
}

// resetBy notes what a reset query has removed for certain.
func resetBy(b *Backend, sql string) {
	sql = strings.ToUpper(sql)
	var removed Leftovers
	if strings.Contains(sql, "RESET ALL") {
		removed |= Unlisted
	}
	if strings.Contains(sql, "DISCARD SEQUENCES") {
		removed |= Numbers
	}
	if strings.Contains(sql, "DISCARD ALL") {
		removed = Unlisted | Numbers | Plans
	}
	if b.Left, b.Foreign = b.Left&^removed, b.Foreign&^removed; removed&Unlisted != 0 {
		b.Settings = state.Settings{}
	} else if sql != "" && sql != unlisten && b.Began.Settings != (state.Settings{}) { // it may have removed some
		b.Foreign |= Unlisted
	}
}

// prepareDiscard goes before a reset query. While the default isolation level is SERIALIZABLE, a standby refuses DISCARD ALL, and a
// read-only session may make it wait for other transactions. DISCARD ALL cannot share a transaction with ownsql.ReadCommitted. So
// the session's default is changed first, without waiting for the answer, and DISCARD ALL takes that back.
func prepareDiscard(b *Backend, reset string) {
	if b.shadowed || !strings.EqualFold(strings.Trim(reset, "; "), "DISCARD ALL") {
		return
	}
	proof := b.login.Proof
	reportedReadOnly := b.login.Params[hotStandby] == "on" || reportNames.Value(b.Reports, reportNames[ReadOnly]) == "on"
	provedReadOnly := proof != nil && (proof.InRecovery || proof.ReadOnlySource != "")
	if reportedReadOnly || provedReadOnly {
		b.Tracker.Sent(wire.MsgQuery)
		b.conn.Write(wire.AppendQuery(nil, "SET default_transaction_isolation = 'read committed'"))
	}
}

// CountIn has the holding counted once among those that run DDL, until Release or a call with nil.
func CountIn(b *Backend, defining *atomic.Int32) {
	if b.defining == defining {
		return
	}
	if b.defining != nil {
		b.defining.Add(-1)
	}
	if b.defining = defining; defining != nil {
		defining.Add(1)
	}
}

// Sleeper is a Holder that calls Wake.
type Sleeper interface{ Woken() }

// Wake has the holder Woken after d, unless the holding ends first. It replaces an earlier wish.
func (b *Backend) Wake(d time.Duration) { b.loop.SetTimer(&b.alarm, d) }

func ring(b *Backend) {
	b.mb.Run(func() {
		if s, ok := b.holder.(Sleeper); ok {
			s.Woken()
		}
	})
}

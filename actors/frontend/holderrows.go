package frontend

import (
	"net/netip"
	"time"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/internal/monotime"
	"fencepost/internal/wire"
)

// HolderState says what a client does with the server connection that it holds.
type HolderState string

// The states of a holder.
const (
	Active                   HolderState = "active"
	IdleInTransaction        HolderState = "idle in transaction"
	IdleInAbortedTransaction HolderState = "idle in transaction (aborted)"
	IdleWithoutSync          HolderState = "idle without sync" // the client has its answers, but has not ended its batch
	Pinned                   HolderState = "pinned"
	IdleInSession            HolderState = "idle in session"
	IdleAfterNextval         HolderState = "idle after nextval"    // the connection is kept for lastval_wait
	SendingToClient          HolderState = "sending to client"     // the client reads more slowly than the server sends
	ReceivingFromClient      HolderState = "receiving from client" // the rest of a message, the data of a COPY, or the Bind of a long statement
	Replicating              HolderState = "replication"
)

// HolderRow describes a client that holds a server connection. It is a copy of the session's state.
type HolderRow struct {
	Pool        lane.PoolKey // as returned by PoolKey.Shared
	Client      uint64
	User        string
	Application string
	Remote      netip.AddrPort // not valid for unix sockets
	State       HolderState
	Pins        string // as ClientRow.Pinned
	Session     bool   // the client is in session mode, and holds the connection until it disconnects

	Held, InState time.Duration
	InTransaction time.Duration // 0 outside a transaction

	Host      string
	ServerPID uint32
	Query     string // the shape of the statement that is running, or that ran last
}

// holderState returns what a session does with its server connection. f must have a lease.
func (*Sessions) holderState(f *Frontend) HolderState {
	switch t := f.lease.Server; {
	case f.Route.Pool.Replication != nil:
		return Replicating
	case f.Conn.Queued() > 0:
		return SendingToClient
	case f.phase != phase.Active, f.lease.Backend.Queued() > 0:
		return Active
	case t.CopyingIn(), t.AllAnswered() && (!f.scanner.AtBoundary() || len(f.Conn.Stashed()) > 0):
		return ReceivingFromClient
	case f.lease.OnlyAwaitsRestOfLongParse(), t.Idle() && f.lease.AwaitsBindOfLongUnnamed():
		return ReceivingFromClient
	case t.CannotMatchAnswers(): // it is unknown which answers the server still owes
		return Pinned
	case !t.AllAnswered():
		return Active
	case t.TxStatus() == wire.TxOpen:
		return IdleInTransaction
	case t.TxStatus() == wire.TxFailed:
		return IdleInAbortedTransaction
	case t.NeedsSync():
		return IdleWithoutSync
	case f.lease.sequenceHold.IsActiveOrPending():
		return IdleAfterNextval
	case f.session.InSessionMode:
		return IdleInSession
	}
	return Pinned
}

// ServerWaitTime returns how long the server has owed an answer to the client's request, or 0 if it owes none. It is always 0 for a
// replication client. The lane uses it for lane.WaitSummary.
func (f *Frontend) ServerWaitTime() time.Duration {
	if f.lease == nil || f.Route.Pool.Replication != nil || f.lease.Server.AllAnswered() {
		return 0
	}
	return f.Now().Sub(max(f.requested, monotime.Time(f.lease.StatsTracker.LeaseStart)))
}

func (s *Sessions) holderRows() (rows []HolderRow) {
	now := s.place.Now()
	for f := s.first; f != nil; f = f.next {
		if f.lease == nil {
			continue
		}
		b, usage := f.lease.Backend, f.lease.StatsTracker
		r := HolderRow{
			Pool:        f.Route.Pool.Shared(),
			Client:      f.ID,
			User:        f.User,
			Application: s.Deps.TrackedParams.Value(f.session.Tracked, client.ApplicationNameParam),
			Remote:      f.Conn.RemoteAddr(),
			State:       s.holderState(f),
			Pins:        f.session.Pins.String(),
			Session:     f.session.InSessionMode,
			Held:        now.Sub(monotime.Time(usage.LeaseStart)),
			Host:        b.Host(),
			Query:       usage.CurrentShapeText(),
		}
		r.InState = min(now.Sub(f.requested), r.Held)
		if !b.Conversation().Idle() {
			r.InTransaction = min(now.Sub(f.txBegan), r.Held)
		}
		if l := b.Login(); l != nil {
			r.ServerPID = l.PID
		}
		rows = append(rows, r)
	}
	return rows
}

// accountOpenLeaseTime adds the time that open leases have taken so far to the query statistics.
func (s *Sessions) accountOpenLeaseTime() {
	now := time.Duration(s.place.Now())
	for f := s.first; f != nil; f = f.next {
		if f.lease != nil {
			f.lease.StatsTracker.FlushElapsedTime(now)
		}
	}
}

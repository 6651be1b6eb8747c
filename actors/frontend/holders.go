package frontend

import (
	"net/netip"
	"time"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/internal/mono"
	"fencepost/internal/wire"
)

// HolderState says what a client does with the server connection that it holds.
type HolderState string

// The states.
const (
	Active            HolderState = "active"
	IdleInTransaction HolderState = "idle in transaction"
	IdleInAborted     HolderState = "idle in transaction (aborted)"
	IdleWithoutSync   HolderState = "idle without sync" // it has its answers, in a batch that it has not ended
	Pinned            HolderState = "pinned"
	IdleInSession     HolderState = "idle in session"
	IdleAfterDraw     HolderState = "idle after nextval"    // for lastval_wait
	Sending           HolderState = "sending to client"     // which does not read as fast
	Receiving         HolderState = "receiving from client" // the rest of a message, the data of a COPY, or the Bind of a long statement
	Replicating       HolderState = "replication"
)

// HolderRow describes a client that holds a server connection; a copy.
type HolderRow struct {
	Pool        lane.PoolKey // the shared one
	Client      uint64
	User        string
	Application string
	Remote      netip.AddrPort // not valid for unix sockets
	State       HolderState
	Pins        string // as ClientRow.Pinned
	Session     bool   // it holds the connection until it ends

	Held, InState time.Duration
	InTransaction time.Duration // 0 outside of one

	Host      string
	ServerPID uint32
	Query     string // a shape: of what runs, or ran last
}

// holderState is that of a session with a backend.
func (*Sessions) holderState(f *Frontend) HolderState {
	switch t := f.lease.Server; {
	case f.Route.Pool.Replication != nil:
		return Replicating
	case f.Conn.Queued() > 0:
		return Sending
	case f.phase != phase.Active, f.lease.Backend.Queued() > 0:
		return Active
	case t.CopyingIn(), t.Answered() && (!f.scanner.AtBoundary() || len(f.Conn.Stashed()) > 0):
		return Receiving
	case f.lease.OnlyAwaitsRestOfLongParse(), t.Idle() && f.lease.AwaitsBindOfLongUnnamed():
		return Receiving
	case t.HasLostTrack(): // nobody knows what the server owes
		return Pinned
	case !t.Answered():
		return Active
	case t.Status() == wire.TxOpen:
		return IdleInTransaction
	case t.Status() == wire.TxFailed:
		return IdleInAborted
	case t.NeedsSync():
		return IdleWithoutSync
	case f.lease.sequence.IsWanted():
		return IdleAfterDraw
	case f.session.InSessionMode:
		return IdleInSession
	}
	return Pinned
}

// AwaitsServerFor is for lane.Waits: how long the server has owed an answer to the client's request, or 0.
func (f *Frontend) AwaitsServerFor() time.Duration {
	if f.lease == nil || f.Route.Pool.Replication != nil || f.lease.Server.Answered() {
		return 0
	}
	return f.Now().Sub(max(f.requested, mono.Time(f.lease.Usage.Began)))
}

func (s *Sessions) holders() (rows []HolderRow) {
	now := s.place.Now()
	for f := s.first; f != nil; f = f.next {
		if f.lease == nil {
			continue
		}
		b, usage := f.lease.Backend, f.lease.Usage
		r := HolderRow{Pool: f.Route.Pool.Shared(), Client: f.ID, User: f.User, Application: s.Deps.Names.Value(f.session.Params, client.ApplicationName),
			Remote: f.Conn.RemoteAddr(), State: s.holderState(f), Pins: f.session.Pins.String(), Session: f.session.InSessionMode,
			Held: now.Sub(mono.Time(usage.Began)), Host: b.Host(), Query: usage.Query()}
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

// settleUsage books the time of the leases that are not over.
func (s *Sessions) settleUsage() {
	now := time.Duration(s.place.Now())
	for f := s.first; f != nil; f = f.next {
		if f.lease != nil {
			f.lease.Usage.Settle(now)
		}
	}
}

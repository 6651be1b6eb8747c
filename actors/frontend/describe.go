package frontend

import (
	"net/netip"
	"time"

	"fencepost/actors/frontend/console"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
)

// row describes the session for SHOW CLIENTS.
func (f *Frontend) row() ClientRow {
	r := ClientRow{ID: f.ID, User: f.User, Database: f.Database, State: f.phase.ShowClientsState(), Connected: f.connected.ToTime(), Requested: f.requested.ToTime(), PID: f.key.Pid}
	if f.Conn != nil && f.phase != phase.Ended {
		r.Remote, r.Local = f.Conn.RemoteAddr(), f.Conn.LocalAddr()
		r.TLS = f.Conn.TLS().String()
	}
	if f.phase == phase.Waiting {
		r.Wait = f.Now().Sub(f.requested)
	}
	if f.lease != nil {
		b := f.lease.Backend
		r.Backend = b.ID()
		if l := b.Login(); l != nil {
			r.BackendPID = l.PID
		}
		if f.lease.continuesAfterTransaction() && b.Conversation().Idle() {
			r.State = "idle"
		}
	}
	r.IsAtWork = f.unfinishedWork().IsLong
	r.Pinned = f.session.Pins.String()
	r.ApplicationName = f.applicationName()
	if f.Route != nil {
		r.ServerUser = f.Route.Pool.ServerUser
		r.Replication = f.Route.Pool.Replication
	}
	return r
}

func (f *Frontend) applicationName() string {
	if !f.session.Tracked.IsInitialized() {
		return ""
	}
	return f.Deps.TrackedParams.Value(f.session.Tracked, "application_name")
}

// ClientRow describes a client; a copy.
type ClientRow struct {
	ID              uint64
	User, Database  string
	State           string // login, idle, waiting, active, ended
	Console         bool
	Remote, Local   netip.AddrPort // not valid for unix sockets
	Connected       time.Time
	Requested       time.Time     // last request
	Wait            time.Duration // so far, in the queue for a backend
	Backend         uint64        // id of the linked backend, 0 if none
	BackendPID      uint32
	PID             uint32 // of the cancel key
	ApplicationName string
	ServerUser      string
	TLS             string            // version and cipher; "" for none
	Pinned          string            // why it keeps its server connection between transactions; "" if it does not, and in session mode
	IsAtWork        bool              // as SessionActivitySummary.IsLong means it
	Replication     *lane.Replication // nil for an ordinary client
}

// consoleRow describes a session of the console for SHOW CLIENTS.
func consoleRow(c *console.Session) ClientRow {
	r := ClientRow{Console: true, ID: c.ID, User: c.User, Database: c.Database, State: "ended", Connected: c.ConnectedAt.ToTime(), Requested: c.LastRequestAt.ToTime(), PID: c.CancelKey.Pid}
	if !c.Ended {
		r.State, r.Remote, r.Local, r.TLS = "idle", c.Conn.RemoteAddr(), c.Conn.LocalAddr(), c.Conn.TLS().String()
	}
	return r
}

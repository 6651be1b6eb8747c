package frontend

import (
	"net/netip"
	"time"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
)

// row describes the session for SHOW CLIENTS.
func (f *Frontend) row() ClientRow {
	r := ClientRow{ID: f.id, User: f.user, Database: f.database, State: f.phase.State(), Connected: f.timeOf(f.connected), Requested: f.timeOf(f.requested), PID: f.key.pid}
	if f.conn != nil && f.phase != phase.Ended {
		r.Remote, r.Local = f.conn.RemoteAddr(), f.conn.LocalAddr()
		r.TLS = f.conn.TLS().String()
	}
	if f.phase == phase.Waiting {
		r.Wait = f.now().Sub(f.requested)
	}
	if f.lease != nil {
		b := f.lease.backend
		r.Backend = b.ID()
		if l := b.Login(); l != nil {
			r.BackendPID = l.PID
		}
		if f.lease.outlastsTransaction() && b.Conversation().Idle() {
			r.State = "idle"
		}
	}
	r.Pinned = f.session.pins.String()
	if f.session.Params.Known() {
		r.ApplicationName = f.deps.Names.Value(f.session.Params, "application_name")
	}
	if f.route != nil {
		r.ServerUser = f.route.Pool.ServerUser
		r.Replication = f.route.Pool.Replication
	}
	return r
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
	Replication     *lane.Replication // nil for an ordinary client
}

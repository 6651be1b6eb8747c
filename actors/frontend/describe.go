package frontend

import (
	"fencepost/actors/admin"
	"fencepost/internal/pgerr"
)

// row describes the session for SHOW CLIENTS.
func (f *Frontend) row() admin.ClientRow {
	r := admin.ClientRow{Console: f.phase == console, ID: f.id, User: f.user, Database: f.database, State: phaseNames[f.phase], Connected: f.timeOf(f.connected), Requested: f.timeOf(f.requested), PID: f.key.pid}
	if f.conn != nil && f.phase != ended {
		r.Remote, r.Local = f.conn.RemoteAddr(), f.conn.LocalAddr()
		r.TLS = f.conn.TLS().String()
	}
	if f.phase == waiting {
		r.Wait = f.now().Sub(f.requested)
	}
	if b := f.backend; b != nil {
		r.Backend = b.ID
		if l := b.Login(); l != nil {
			r.BackendPID = l.PID
		}
		if f.own.stays() && b.Tracker.Idle() {
			r.State = "idle"
		}
	}
	r.Pinned = f.own.Pins.String()
	if f.params.Known() {
		r.ApplicationName = f.deps.Names.Value(f.params, "application_name")
	}
	if f.route != nil {
		r.ServerUser = f.route.Pool.ServerUser
		r.Replication = f.route.Pool.Replication
	}
	return r
}

// kill ends the session, and what it runs.
func (f *Frontend) kill() {
	f.checkin.Cancel = true
	if f.self == nil {
		f.ending = pgerr.AdminDisconnect() // begin ends it
		return
	}
	f.fail(pgerr.AdminDisconnect())
}

package monitor

import "fencepost/internal/room"

// noteLogin has the pools make way if a full server has left the monitor without a connection. failed is nil if it has one.
func (m *monitor) noteLogin(failed *failure) {
	var err error
	if failed != nil {
		err = failed.err
	}
	m.cfg.Room.Note(room.Login{Host: string(m.cfg.Host), User: m.cfg.User, Database: m.cfg.Database}, err)
}

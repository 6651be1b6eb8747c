package monitor

import "fencepost/internal/connreserve"

// reportLoginToReserve passes the result of the monitor's login to the connection reserve, which has the pools free a slot if the server
// was full. failed is nil if the monitor has a connection.
func (m *monitor) reportLoginToReserve(failed *failure) {
	var err error
	if failed != nil {
		err = failed.err
	}
	m.cfg.Room.RecordInternalLoginResult(connreserve.Login{Host: string(m.cfg.Host), User: m.cfg.User, Database: m.cfg.Database}, err)
}

package admin

import (
	"fmt"
	"strconv"
	"time"

	"fencepost/internal/pgerr"
)

const (
	defaultReconnectSeconds = 30
	maxReconnectSeconds     = 3600
)

// reconnectClients runs RECONNECT_CLIENTS db [SECONDS].
func reconnectClients(x *execution, s statement) error {
	s, linger, syntax := s.cutLinger()
	if syntax != nil {
		return syntax
	}
	db, err := x.database(s, "reconnect")
	if err != nil {
		return err
	}
	return x.completeUnlessFailed("RECONNECT_CLIENTS", x.orderCommand().ReconnectClients(db, linger))
}

// cutLinger checks the arguments of RECONNECT_CLIENTS, and removes the optional number of seconds from the statement. linger is that time
// or the default. Sessions that remain after it are ended between two transactions.
func (s statement) cutLinger() (rest statement, linger time.Duration, syntax *pgerr.Error) {
	switch args := s.args(); len(args) {
	case 1:
		return s, defaultReconnectSeconds * time.Second, nil
	case 2:
		seconds, err := strconv.ParseUint(args[1].text, 10, 32)
		if err == nil && seconds <= maxReconnectSeconds {
			s.tokens = s.tokens[:2]
			return s, time.Duration(seconds) * time.Second, nil
		}
	}
	return s, 0, pgerr.ConsoleSyntax(s.text).WithHint(fmt.Sprintf("Write RECONNECT_CLIENTS db [seconds] [FLEET], with 0 to %d seconds.", maxReconnectSeconds))
}

package introspect

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"fencepost/actors/frontend"
	"fencepost/internal/config"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

// This file finds out which clients have used up a limit on client connections. It queries the sessions only while clients are being
// refused.

const (
	// RecentErrorWindow is how long after an error its cause is taken to persist.
	RecentErrorWindow = 15 * time.Second
	// IdleClientThreshold is how long a client must have sent no request to count as idle.
	IdleClientThreshold = 5 * time.Second
	// OpenFilesLimitName is the Name of the one ReachedClientLimit that is not a setting.
	OpenFilesLimitName = "The limit of open files"
	// maxClientLimits bounds the limits in one snapshot, because each limit costs a pass over all clients.
	maxClientLimits = 8
)

// ReachedClientLimit is a limit that has just refused a client.
type ReachedClientLimit struct {
	// Message is the error message that refused clients get.
	Message string
	Name    string
	Value   int
	// Database or User is set if the limit counts only the clients of that database or user.
	Database, User string
	Clients        int
	Largest        ClientCountByAppAndUser
}

// ClientCountByAppAndUser counts the clients that have the same application_name and user.
type ClientCountByAppAndUser struct {
	Application, User                 string
	Clients, Idle, Waiting, LoggingIn int
	// Address is the IP address of one client in the group. It is invalid if that client uses a Unix socket.
	Address netip.Addr
}

// CausedError reports whether e is a refusal at this limit.
func (l ReachedClientLimit) CausedError(e *senterrors.Entry) bool {
	return l.Message == e.Message && l.appliesTo(e.Database, e.User)
}

func (l ReachedClientLimit) appliesTo(database, user string) bool {
	return cmp.Or(l.Database, database) == database && cmp.Or(l.User, user) == user
}

func (s *Snapshot) addClientLimits(ctx context.Context, ops Process) {
	var limits []ReachedClientLimit
	for _, e := range slices.Backward(s.Errors.Failures) {
		if s.At.Sub(e.At) >= RecentErrorWindow || len(limits) == maxClientLimits {
			break
		}
		limit := limitThatCausedError(&e, ops.Config())
		if limit.Value > 0 && !slices.Contains(limits, limit) {
			limits = append(limits, limit)
		}
	}
	if limits == nil {
		return
	}
	clients, err := ClientRows(ctx, ops)
	if err != nil {
		return // Counts that lack the clients of an event loop could blame the wrong application.
	}
	for i := range limits {
		limits[i].countClients(clients, s.At)
	}
	s.ClientLimits = limits
}

// limitThatCausedError returns the limit on clients that caused the error e. If e has another cause, the result's Value is 0.
func limitThatCausedError(e *senterrors.Entry, settings *config.Config) ReachedClientLimit {
	const perDatabase, perUser = "max_db_client_connections", "max_user_client_connections"
	database := cmp.Or(settings.Databases[e.Database], settings.Databases["*"], &config.Database{})
	ofDatabase, ofUser := settings.ClientLimits(database, e.User)
	switch e.Message {
	case pgerr.TooManyClients().Message:
		return ReachedClientLimit{Message: e.Message, Name: "max_client_conn", Value: settings.Fencepost.MaxClientConn}
	case pgerr.TooManyClientsOf(perDatabase).Message:
		return ReachedClientLimit{Message: e.Message, Name: perDatabase, Value: ofDatabase, Database: e.Database}
	case pgerr.TooManyClientsOf(perUser).Message:
		return ReachedClientLimit{Message: e.Message, Name: perUser, Value: ofUser, User: e.User}
	case pgerr.TooManyFiles().Message:
		var files syscall.Rlimit
		if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
			return ReachedClientLimit{Message: e.Message, Name: OpenFilesLimitName, Value: int(files.Cur)}
		}
	}
	return ReachedClientLimit{}
}

func (l *ReachedClientLimit) countClients(clients []frontend.ClientRow, now time.Time) {
	groups := map[[2]string]ClientCountByAppAndUser{}
	for i := range clients {
		c := &clients[i]
		if c.Console || !l.appliesTo(c.Database, c.User) {
			continue
		}
		key := [2]string{c.ApplicationName, c.User}
		g := cmp.Or(groups[key], ClientCountByAppAndUser{Application: c.ApplicationName, User: c.User, Address: c.Remote.Addr()})
		g.Clients++
		switch {
		case c.State == "waiting":
			g.Waiting++
		case c.State == "login":
			g.LoggingIn++
		case c.State == "idle" && min(now.Sub(c.Connected), now.Sub(c.Requested)) >= IdleClientThreshold:
			g.Idle++
		}
		groups[key] = g
		l.Clients++
		if g.Clients > l.Largest.Clients {
			l.Largest = g
		}
	}
}

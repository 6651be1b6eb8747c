package survey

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

// This file finds out who has used up a limit on clients. It visits the sessions only while clients are refused.

const (
	// ErrorLasts is how long after an error its cause is taken to persist.
	ErrorLasts = 15 * time.Second
	// LongIdle is the time without a request from which a client counts as idle.
	LongIdle = 5 * time.Second
	// LimitOfFiles is the Name of the one ClientLimit that is not a setting.
	LimitOfFiles = "The limit of open files"
	// maxClientLimits bounds the passes over the clients.
	maxClientLimits = 8
)

// ClientLimit is a limit that has just refused a client.
type ClientLimit struct {
	// Message is that of the refusal.
	Message string
	Name    string
	Value   int
	// Database or User is set if the limit counts only its clients.
	Database, User string
	Clients        int
	Largest        ClientGroup
}

// ClientGroup is the clients with one application_name and user.
type ClientGroup struct {
	Application, User                 string
	Clients, Idle, Waiting, LoggingIn int
	// Address is that of one of them. It is not valid for a Unix socket.
	Address netip.Addr
}

// HasCaused reports whether e is a refusal at this limit.
func (l ClientLimit) HasCaused(e *senterrors.Entry) bool {
	return l.Message == e.Message && l.covers(e.Database, e.User)
}

func (l ClientLimit) covers(database, user string) bool {
	return cmp.Or(l.Database, database) == database && cmp.Or(l.User, user) == user
}

func (s *Survey) addClientLimits(ctx context.Context, ops Process) {
	var limits []ClientLimit
	for _, e := range slices.Backward(s.Errors.Failures) {
		if s.At.Sub(e.At) >= ErrorLasts || len(limits) == maxClientLimits {
			break
		}
		limit := limitOf(&e, ops.Config())
		if limit.Value > 0 && !slices.Contains(limits, limit) {
			limits = append(limits, limit)
		}
	}
	if limits == nil {
		return
	}
	clients, err := Clients(ctx, ops)
	if err != nil {
		return // Counts that lack an event loop could blame the wrong application.
	}
	for i := range limits {
		limits[i].count(clients, s.At)
	}
	s.ClientLimits = limits
}

// limitOf returns a limit without a value for any other error.
func limitOf(e *senterrors.Entry, settings *config.Config) ClientLimit {
	const perDatabase, perUser = "max_db_client_connections", "max_user_client_connections"
	database := cmp.Or(settings.Databases[e.Database], settings.Databases["*"], &config.Database{})
	ofDatabase, ofUser := settings.ClientLimits(database, e.User)
	switch e.Message {
	case pgerr.TooManyClients().Message:
		return ClientLimit{Message: e.Message, Name: "max_client_conn", Value: settings.Fencepost.MaxClientConn}
	case pgerr.TooManyClientsOf(perDatabase).Message:
		return ClientLimit{Message: e.Message, Name: perDatabase, Value: ofDatabase, Database: e.Database}
	case pgerr.TooManyClientsOf(perUser).Message:
		return ClientLimit{Message: e.Message, Name: perUser, Value: ofUser, User: e.User}
	case pgerr.TooManyFiles().Message:
		var files syscall.Rlimit
		if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
			return ClientLimit{Message: e.Message, Name: LimitOfFiles, Value: int(files.Cur)}
		}
	}
	return ClientLimit{}
}

func (l *ClientLimit) count(clients []frontend.ClientRow, now time.Time) {
	groups := map[[2]string]ClientGroup{}
	for i := range clients {
		c := &clients[i]
		if c.Console || !l.covers(c.Database, c.User) {
			continue
		}
		key := [2]string{c.ApplicationName, c.User}
		g := cmp.Or(groups[key], ClientGroup{Application: c.ApplicationName, User: c.User, Address: c.Remote.Addr()})
		g.Clients++
		switch {
		case c.State == "waiting":
			g.Waiting++
		case c.State == "login":
			g.LoggingIn++
		case c.State == "idle" && min(now.Sub(c.Connected), now.Sub(c.Requested)) >= LongIdle:
			g.Idle++
		}
		groups[key] = g
		l.Clients++
		if g.Clients > l.Largest.Clients {
			l.Largest = g
		}
	}
}

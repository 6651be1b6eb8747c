package diagnosis

import (
	"fmt"
	"slices"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
)

// explainClientLimits adds to the finding who has used up a limit on clients, if one of the given limits caused the finding's error.
func (f *Finding) explainClientLimits(limits []introspect.ReachedClientLimit) {
	at := slices.IndexFunc(limits, func(l introspect.ReachedClientLimit) bool { return l.CausedError(f.exampleError) })
	switch {
	case at < 0:
	case limits[at].Clients > 0:
		f.explainClientLimit(&limits[at])
	case limits[at].Name == introspect.OpenFilesLimitName:
		f.explainLackOfFiles(limits[at].Value)
	}
}

const raiseFileLimitAdvice = "Restart this process with a higher limit of open files (ulimit -n, or LimitNOFILE under systemd)."

// explainLackOfFiles explains that the limit of open files is too low to admit any client. It replaces the steps from the error's hint,
// since there are no clients that could close connections.
func (f *Finding) explainLackOfFiles(limit int) {
	f.addFact("%s is %d, and no client is connected. Fencepost reserves files for itself and for server connections.", introspect.OpenFilesLimitName, limit)
	f.Steps = []string{raiseFileLimitAdvice + " If the settings need more files, a warning at the start of its log says how many."}
}

func (f *Finding) explainClientLimit(l *introspect.ReachedClientLimit) {
	g := l.Largest
	who := describeClientGroup(g)
	f.addFact("%s is %d, with %s connected. The largest share is that of %s: %d, of which %d idle for %s or more, and %d waiting for a server connection.",
		l.Name, l.Value, humanize.CountWithNoun(l.Clients, "client"), who, g.Clients, g.Idle, humanize.Duration(introspect.IdleClientThreshold), g.Waiting)
	if g.Address.IsValid() {
		f.Statements = append(f.Statements, fmt.Sprintf("One of these clients connects from %s.", g.Address))
	}
	var state, step string
	switch {
	case 2*g.Clients <= l.Clients:
		return
	case 2*g.Idle > g.Clients:
		state = "idle"
		step = fmt.Sprintf("Make %s close its idle connections: restart it, and fix its connection leak or shrink its pool. "+
			"SHOW CLIENTS lists them, and KILL_CLIENT ends one. With a leak, a higher limit only buys time.", who)
	case 2*g.Waiting > g.Clients:
		state = "waiting"
		step = "Find out with SHOW HOLDERS why the clients wait for server connections. A higher limit only makes the queue longer."
	case 2*g.LoggingIn > g.Clients:
		state = "not logged in"
		step = "Find the source of the unfinished logins with SHOW CLIENTS. A lower client_login_timeout closes them sooner."
	case g.Clients == l.Clients: // The only application is using its connections, so the limit may well be too low.
		return
	default:
		state = "in use"
		step = fmt.Sprintf("Check whether %s is meant to have so many connections. If not, shrink its pool or run fewer instances of it.", who)
	}
	f.Headline += fmt.Sprintf("; %s holds most connections, mostly %s", who, state)
	f.Steps = slices.Insert(f.Steps, 0, step)
}

// describeClientGroup names a group of clients by its application or user. It quotes the names, because clients choose them.
func describeClientGroup(g introspect.ClientCountByAppAndUser) string {
	switch {
	case g.Application != "":
		return fmt.Sprintf("application %.63q", g.Application)
	case g.User != "":
		return fmt.Sprintf("the application of user %.63q", g.User)
	}
	return "an unknown application"
}

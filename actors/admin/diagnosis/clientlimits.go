package diagnosis

import (
	"fmt"
	"slices"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
)

// explainClientLimits says who has used up the limit, if the finding is about clients that one refuses.
func (f *Finding) explainClientLimits(limits []survey.ClientLimit) {
	at := slices.IndexFunc(limits, func(l survey.ClientLimit) bool { return l.HasCaused(f.example) })
	switch {
	case at < 0:
	case limits[at].Clients > 0:
		f.explainClientLimit(&limits[at])
	case limits[at].Name == survey.LimitOfFiles:
		f.explainLackOfFiles(limits[at].Value)
	}
}

const restartWithMoreFiles = "Restart this process with a higher limit of open files (ulimit -n, or LimitNOFILE under systemd)."

// explainLackOfFiles replaces the error's hint, since there are no clients that could close connections.
func (f *Finding) explainLackOfFiles(limit int) {
	f.fact("%s is %d, and no client is connected. Fencepost reserves files for itself and for server connections.", survey.LimitOfFiles, limit)
	f.Steps = []string{restartWithMoreFiles + " If the settings need more files, a warning at the start of its log says how many."}
}

func (f *Finding) explainClientLimit(l *survey.ClientLimit) {
	g := l.Largest
	who := nameClients(g)
	f.fact("%s is %d, with %s connected. The largest share is that of %s: %d, of which %d idle for %s or more, and %d waiting for a server connection.",
		l.Name, l.Value, prose.Count(l.Clients, "client"), who, g.Clients, g.Idle, prose.Duration(survey.LongIdle), g.Waiting)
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
	case g.Clients == l.Clients: // The only application uses its connections, so the limit may well be too low.
		return
	default:
		state = "in use"
		step = fmt.Sprintf("Check whether %s is meant to have so many connections. If not, shrink its pool or run fewer instances of it.", who)
	}
	f.Headline += fmt.Sprintf("; %s holds most connections, mostly %s", who, state)
	f.Steps = slices.Insert(f.Steps, 0, step)
}

// nameClients quotes the names, because clients choose them.
func nameClients(g survey.ClientGroup) string {
	switch {
	case g.Application != "":
		return fmt.Sprintf("application %.63q", g.Application)
	case g.User != "":
		return fmt.Sprintf("the application of user %.63q", g.User)
	}
	return "an unknown application"
}

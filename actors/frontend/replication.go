package frontend

import (
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/internal/wire"
)

// A replication client has a lane and a server connection of its own (lane.PoolKey.Replication), and is a session in every pool mode.
// Its settings go into the server's startup packet, since a physical connection takes no SET.

// replicates reports whether the session is a replication client's.
func (c *client) replicates() bool { return c.route != nil && c.route.Pool.Replication != nil }

// forReplication is the route of a replication client; r itself for nil. A stream has no end that a time limit could wait for.
func (r *Route) forReplication(own *lane.Replication) *Route {
	if own == nil {
		return r
	}
	c := *r
	c.Pool.Replication, c.Mode, c.TimeLimits, c.NoSimple = own, Session, TimeLimits{}, false
	c.Failover.Enabled, c.Failover.Sessions = false, false
	return &c
}

// physical reports whether the client asks for physical replication.
func (st *startup) physical() bool {
	return st.replicates && st.admit.Startup.Replication != "database"
}

// takeReplication moves a replication client's settings into its server's startup packet; nil for other clients. They go as
// options: as parameters of their own, "user" and "database" would change the login.
func (st *startup) takeReplication() *lane.Replication {
	if !st.replicates {
		return nil
	}
	params := map[string]string{"replication": st.admit.Startup.Replication}
	if st.application != "" {
		params[applicationName] = st.application
	}
	var options []byte
	var later []wire.Param
	for _, w := range st.wishes {
		// At the login it would hide the server's own value from the identity query, whose answer is evidence.
		if !st.physical() && strings.EqualFold(strings.ReplaceAll(w.Name, "-", "_"), "default_transaction_read_only") {
			later = append(later, w)
			continue
		}
		options = append(options, " -c "...)
		for _, c := range []byte(w.Name + "=" + w.Value) {
			options = append(options, '\\', c)
		}
		if i := backend.BaseNames.Index(w.Name); i >= 0 { // a database's value for it would win over an option
			params[backend.BaseNames[i]] = w.Value
		}
	}
	params["options"] = string(options)
	st.wishes, st.application = later, ""
	return &lane.Replication{Physical: st.physical(), Params: params}
}

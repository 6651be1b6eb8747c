package login

import (
	"strings"

	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/client"
	"fencepost/actors/lane"
	"fencepost/internal/wire"
)

// A replication client has a lane and a server connection of its own (lane.PoolKey.Replication), and is a session in every pool mode.
// Its settings go into the server's startup packet, since a physical connection takes no SET.

// physical reports whether the client asks for physical replication.
func (st *Login) physical() bool {
	return st.wantsReplication && st.Accepted.Startup.Replication != "database"
}

// takeReplication moves a replication client's settings into its server's startup packet; nil for other clients. They go as
// options: as parameters of their own, "user" and "database" would change the login.
func (st *Login) takeReplication() *lane.Replication {
	if !st.wantsReplication {
		return nil
	}
	params := map[string]string{"replication": st.Accepted.Startup.Replication}
	if st.Application != "" {
		params[client.ApplicationNameParam] = st.Application
	}
	var options []byte
	var later []wire.Param
	for _, w := range st.startupSettings {
		// At the login it would hide the server's own value from the identity query, whose answer is evidence.
		if !st.physical() && strings.EqualFold(strings.ReplaceAll(w.Name, "-", "_"), "default_transaction_read_only") {
			later = append(later, w)
			continue
		}
		options = append(options, " -c "...)
		for _, c := range []byte(w.Name + "=" + w.Value) {
			options = append(options, '\\', c)
		}
		if i := serversession.DefaultTrackedParams.Index(w.Name); i >= 0 { // a database's value for it would win over an option
			params[serversession.DefaultTrackedParams[i]] = w.Value
		}
	}
	params["options"] = string(options)
	st.startupSettings, st.Application = later, ""
	return &lane.Replication{Physical: st.physical(), Params: params}
}

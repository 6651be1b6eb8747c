package login

import (
	"cmp"
	"encoding/hex"
	"slices"
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/actors/lane"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A client's startup packet may set whatever its role may set. What a server makes of that (its spelling, or an error) is found out by setting it
// on a backend of the pool; the answer serves all clients of the pool that wish the same. Whoever wishes nothing but what the pool's servers have
// anyway, and an application_name, needs no server. Wishes that take a privilege are checked at each login (wishprivileges.go).

// wished names what clients of a pool wish for.
type wished struct {
	pool lane.PoolKey
	over backend.Beginning // what the pool's servers have without
	sql  string
}

// wish notes a setting of the startup packet.
func (st *Login) wish(name, value string) *pgerr.Error {
	switch lower := strings.ToLower(name); {
	case lower == "session_authorization", lower == "seed": // would stay with the server connection
		return pgerr.UnsupportedStartupParameter(name)
	case strings.HasPrefix(lower, "fencepost."): // meant for us, and unknown
		return pgerr.UnsupportedStartupParameter(name)
	case lower == client.ApplicationName:
		if plainName(value) {
			st.Application = value
			return nil
		}
		st.Application = ""
	}
	st.wishes = append(st.wishes, wire.Param{Name: name, Value: value})
	return nil
}

// plainName reports whether a server takes an application_name as it is: others are cut, or get other characters.
func plainName(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return len(s) <= wire.MaxName
}

// Granted returns the answer to the client's wishes, nil if they need none. Unless that is known, st.sql asks for it.
func (st *Login) Granted() (g *client.GrantedWishes, known bool) {
	if !st.needsServer(st.Deps.Names) {
		return nil, true
	}
	cleanNames(st.wishes, st.Pool.Parameters)
	st.SQL = wishQuery(st.wishes)
	g, _ = st.memory.wishes.Get(wished{st.Route.Pool, st.Pool.Began, st.SQL})
	return g, g != nil && g.Kind == client.OrdinaryWishes
}

// needsServer reports whether something is wished for that the pool's servers do not have anyway.
func (st *Login) needsServer(names backend.Names) bool {
	for _, w := range st.wishes {
		if value := names.Value(st.Pool.Params, w.Name); value == "" || value != w.Value {
			return true
		}
	}
	return false
}

// wishQuery sets what is wished for, and returns a column for each. If a role is among them, one more column has its state.Role.
func wishQuery(wishes []wire.Param) string {
	var b strings.Builder
	for i, w := range wishes {
		b.WriteString([]string{"SELECT ", ","}[min(i, 1)])
		state.SetConfig(&b, w.Name, w.Value, false)
	}
	if slices.ContainsFunc(wishes, isRoleWish) {
		b.WriteString("," + state.CurrentRole)
	}
	return b.String()
}

// Learn reads a server's answers, and remembers them; nil if they make no sense.
func (st *Login) Learn(b *backend.Backend, answers []byte) *client.GrantedWishes {
	g, names := &client.GrantedWishes{Params: b.Params(), Kind: st.kind}, st.Deps.Names
	without, values := st.Pool.Params.Values(), b.Params().Values()
	var settings, home []state.Setting
	rows := 0
	for m := range wire.Messages(answers) {
		switch m.Type {
		case wire.MsgParameterStatus:
			if name, value, ok := wire.ParameterStatus(m.Body); ok {
				g.Reported = append(g.Reported, [2]string{string(name), string(value)})
			}
		case wire.MsgDataRow:
			row := wire.AllColumns(m)
			if len(row) < len(st.wishes) {
				return nil
			}
			rows++
			for i, w := range st.wishes {
				s := state.Setting{Name: string(sqltext.Lower([]byte(w.Name))), Value: string(row[i])}
				if isRoleWish(w) {
					role, _ := hex.DecodeString(string(row[len(row)-1])) // The server has encoded it.
					s.Value = string(role)
				} else if !state.ASCII(w.Value) {
					s.Value = w.Value // the row is in the client's encoding, a startup packet in the server's
				}
				if at := names.Index(w.Name); at < 0 || values[at] == backend.Unknown {
					settings, home = append(settings, s), append(home, s)
				} else if values[at] != without[at] {
					s.Value = values[at]
					home = append(home, s)
				}
			}
		}
	}
	if rows != 1 {
		return nil
	}
	g.Settings, g.Home = state.MakeSettings(settings), state.MakeSettings(home)
	if b.Identity().Value().Cluster != st.Pool.Began.Identity.Value().Cluster { // The session will begin with the pool's identity.
		g.Settings, g.Home = g.Settings.WithoutRoleOID(), g.Home.WithoutRoleOID()
	}
	if _, standsIn := b.StandsInSince(); standsIn { // The primary may answer otherwise, so later clients must not get this.
		return g
	}
	key := wished{st.Route.Pool, st.Pool.Began, st.SQL}
	if last, _ := st.memory.wishes.Get(key); last != nil && last.Equals(g) {
		return last // Its clients share one greeting.
	}
	return st.memory.wishes.Put(key, g, len(key.sql)+g.Bytes())
}

// greeted is all that a greeting depends on.
type greeted struct {
	pool        *lane.StartupParams
	wishes      *client.GrantedWishes // nil: none
	application string
	tracked     uint64 // the Names that the startup packet has, by bit
}

// Greeting returns what the client is told at the end of its login. Clients with the same wishes share it.
func (st *Login) Greeting(g *client.GrantedWishes) *client.Greeting {
	key := greeted{pool: st.Pool, wishes: g, application: st.Application}
	for _, w := range st.wishes {
		if i := st.Deps.Names.Index(w.Name); i >= 0 {
			key.tracked |= 1 << i
		}
	}
	if hello, _ := st.memory.greetings.Get(key); hello != nil {
		return hello
	}
	hello := key.greet(st.Deps.Names)
	return st.memory.greetings.Put(key, hello, hello.Bytes()+len(hello.Messages)+client.InternedBytes(hello.Reports.Key()))
}

func (k greeted) greet(names backend.Names) *client.Greeting {
	g := &client.Greeting{GrantedWishes: *cmp.Or(k.wishes, &client.GrantedWishes{Params: k.pool.Params}), Pool: k.pool, Tracked: k.tracked}
	if k.application != "" {
		g.Tracked |= 1 << names.Index(client.ApplicationName)
	}
	if i := names.Index(client.ApplicationName); k.application != "" && g.Params.Values()[i] != k.application {
		g.Params = g.Params.With(i, k.application)
		g.Home = state.MakeSettings(append(g.Home.List(), state.Setting{Name: client.ApplicationName, Value: k.application}))
	}
	g.WishedFor, g.Settings = g.Settings, client.InitialSettings(k.pool.Began, g.Settings)
	for i, name := range names {
		if k.pool.Began.IsSetByTrigger(name) {
			g.Params = g.Params.With(i, k.pool.Params.Values()[i])
		}
	}
	values := g.Params.Values()
	out := wire.AppendAuthenticationOk(nil)
	g.Reports = backend.NoReports
	for _, p := range k.pool.Parameters {
		value := p[1]
		if i := names.Index(p[0]); i >= 0 && values[i] != backend.Unknown {
			value = values[i]
		} else if i := slices.IndexFunc(g.Reported, func(r [2]string) bool { return r[0] == p[0] }); i >= 0 && !k.pool.Began.IsSetByTrigger(p[0]) {
			value = g.Reported[i][1]
		}
		out, g.Reports = wire.AppendParameterStatus(out, p[0], value), g.Reports.Reported(names, p[0], value)
	}
	g.Messages = out
	return g
}

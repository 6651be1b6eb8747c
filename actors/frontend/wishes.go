package frontend

import (
	"cmp"
	"encoding/hex"
	"slices"
	"strings"

	"fencepost/actors/backend"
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

// granted settings are a server's answer to wishes; immutable.
type grantedWishes struct {
	params   backend.Params // of the session, without its application_name
	settings state.Settings // those that are not in params
	home     state.Settings // what RESET leads back to, if that is not what the pool's servers have
	reported [][2]string    // ParameterStatus that the client is to be told in place of the pool's
	kind     wishKind
}

func (g *grantedWishes) equals(other *grantedWishes) bool {
	hasSameSettings := g.params == other.params && g.settings == other.settings && g.home == other.home
	return hasSameSettings && g.kind == other.kind && slices.Equal(g.reported, other.reported)
}

// bytes is about the memory that g keeps.
func (g *grantedWishes) bytes() int {
	bytes := internedBytes(g.params.Key(), g.settings.Key(), g.home.Key())
	for _, report := range g.reported {
		bytes += len(report[0]) + len(report[1])
	}
	return bytes
}

const applicationName = "application_name"

// none is what a client without settings of its own has.
var none state.Settings

// wish notes a setting of the startup packet.
func (st *startup) wish(name, value string) *pgerr.Error {
	switch lower := strings.ToLower(name); {
	case lower == "session_authorization", lower == "seed": // would stay with the server connection
		return pgerr.UnsupportedStartupParameter(name)
	case strings.HasPrefix(lower, "fencepost."): // meant for us, and unknown
		return pgerr.UnsupportedStartupParameter(name)
	case lower == applicationName:
		if plainName(value) {
			st.application = value
			return nil
		}
		st.application = ""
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

// granted returns the answer to the client's wishes, nil if they need none. Unless that is known, st.sql asks for it.
func (st *startup) granted() (g *grantedWishes, known bool) {
	if !st.needsServer(st.deps.Names) {
		return nil, true
	}
	cleanNames(st.wishes, st.pool.Parameters)
	st.sql = wishQuery(st.wishes)
	g = st.sessions.wishes.entries[wished{st.route.Pool, st.pool.Began, st.sql}]
	return g, g != nil && g.kind == ordinaryWishes
}

// needsServer reports whether something is wished for that the pool's servers do not have anyway.
func (st *startup) needsServer(names backend.Names) bool {
	for _, w := range st.wishes {
		if value := names.Value(st.pool.Params, w.Name); value == "" || value != w.Value {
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

// learn reads a server's answers, and remembers them; nil if they make no sense.
func (st *startup) learn(b *backend.Backend, answers []byte) *grantedWishes {
	g, names := &grantedWishes{params: b.Params(), kind: st.kind}, st.deps.Names
	without, values := st.pool.Params.Values(), b.Params().Values()
	var settings, home []state.Setting
	rows := 0
	for m := range wire.Messages(answers) {
		switch m.Type {
		case wire.MsgParameterStatus:
			if name, value, ok := wire.ParameterStatus(m.Body); ok {
				g.reported = append(g.reported, [2]string{string(name), string(value)})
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
	g.settings, g.home = state.MakeSettings(settings), state.MakeSettings(home)
	if b.Identity().Value().Cluster != st.pool.Began.Identity.Value().Cluster { // The session will begin with the pool's identity.
		g.settings, g.home = g.settings.WithoutRoleOID(), g.home.WithoutRoleOID()
	}
	if _, standsIn := b.StandsInSince(); standsIn { // The primary may answer otherwise, so later clients must not get this.
		return g
	}
	key := wished{st.route.Pool, st.pool.Began, st.sql}
	if last := st.sessions.wishes.entries[key]; last != nil && last.equals(g) {
		return last // Its clients share one greeting.
	}
	return st.sessions.wishes.put(key, g, len(key.sql)+g.bytes())
}

// greeted is all that a greeting depends on.
type greeted struct {
	pool        *lane.StartupParams
	wishes      *grantedWishes // nil: none
	application string
	tracked     uint64 // the Names that the startup packet has, by bit
}

// greeting is how a session begins, and the messages that say so; immutable.
type greeting struct {
	grantedWishes
	pool      *lane.StartupParams
	tracked   uint64
	wishedFor state.Settings // settings, without those of login triggers
	reports   backend.Params
	messages  []byte
}

func (st *startup) greeting(g *grantedWishes) *greeting {
	key := greeted{pool: st.pool, wishes: g, application: st.application}
	for _, w := range st.wishes {
		if i := st.deps.Names.Index(w.Name); i >= 0 {
			key.tracked |= 1 << i
		}
	}
	if hello := st.greetings.entries[key]; hello != nil {
		return hello
	}
	hello := key.greet(st.deps.Names)
	return st.greetings.put(key, hello, hello.bytes()+len(hello.messages)+internedBytes(hello.reports.Key()))
}

func (k greeted) greet(names backend.Names) *greeting {
	g := &greeting{grantedWishes: *cmp.Or(k.wishes, &grantedWishes{params: k.pool.Params}), pool: k.pool, tracked: k.tracked}
	if k.application != "" {
		g.tracked |= 1 << names.Index(applicationName)
	}
	if i := names.Index(applicationName); k.application != "" && g.params.Values()[i] != k.application {
		g.params = g.params.With(i, k.application)
		g.home = state.MakeSettings(append(g.home.List(), state.Setting{Name: applicationName, Value: k.application}))
	}
	g.wishedFor, g.settings = g.settings, initialSettings(k.pool.Began, g.settings)
	for i, name := range names {
		if k.pool.Began.IsSetByTrigger(name) {
			g.params = g.params.With(i, k.pool.Params.Values()[i])
		}
	}
	values := g.params.Values()
	out := wire.AppendAuthenticationOk(nil)
	g.reports = backend.NoReports
	for _, p := range k.pool.Parameters {
		value := p[1]
		if i := names.Index(p[0]); i >= 0 && values[i] != backend.Unknown {
			value = values[i]
		} else if i := slices.IndexFunc(g.reported, func(r [2]string) bool { return r[0] == p[0] }); i >= 0 && !k.pool.Began.IsSetByTrigger(p[0]) {
			value = g.reported[i][1]
		}
		out, g.reports = wire.AppendParameterStatus(out, p[0], value), g.reports.Reported(names, p[0], value)
	}
	g.messages = out
	return g
}

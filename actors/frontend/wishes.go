package frontend

import (
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A client's startup packet may set whatever its role may set. What a server makes of that (its spelling, or an error) is found out by setting it
// on a backend of the pool; the answer serves all clients of the pool that wish the same. Whoever wishes nothing but what the pool's servers have
// anyway, and an application_name, needs no server.

// wished names what clients of a pool wish for.
type wished struct {
	pool lane.PoolKey
	over backend.Params // what the pool's servers have without
	sql  string
}

// granted settings are a server's answer to wishes; immutable.
type grantedWishes struct {
	params   backend.Params // of the session, without its application_name
	settings state.Settings // those that are not in params
	home     state.Settings // what RESET leads back to, if that is not what the pool's servers have
	reported [][2]string    // ParameterStatus that the client is to be told in place of the pool's
}

// maxWished bounds the answers that a loop remembers. A startup packet has at most 10,000 bytes.
const maxWished = 512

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

// attached goes on with a client whose pool is known.
func (st *startup) attached(f *Frontend, m *lane.Attached) {
	if f.phase != attaching || m.Req != f.req {
		return
	}
	f.lane, f.stats = m.Lane, m.Stats
	st.pool = m.Startup
	f.params = m.Startup.Params
	if st.needsServer(f.deps.Names) {
		st.sql = wishQuery(st.wishes)
		if g := f.sessions.wishes[st.wished(f)]; g != nil {
			f.completeLogin(g)
			return
		}
		f.checkOut(f.attachBy())
		return
	}
	f.completeLogin(nil)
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

func (st *startup) wished(f *Frontend) wished { return wished{f.route.Pool, st.pool.Params, st.sql} }

// wishQuery sets what is wished for, and returns a column for each.
func wishQuery(wishes []wire.Param) string {
	var b strings.Builder
	for i, w := range wishes {
		b.WriteString([]string{"SELECT ", ","}[min(i, 1)])
		state.SetConfig(&b, w.Name, w.Value, false)
	}
	return b.String()
}

// ask has a backend, which was given what the pool's clients have without wishes, and sets them there, unless the answer has become known.
func (st *startup) ask(f *Frontend) {
	if g := f.sessions.wishes[st.wished(f)]; g != nil {
		f.giveBack(pool.Clean)
		f.completeLogin(g)
		return
	}
	f.phase, st.asked = applyingParams, true
	f.backend.Tracker.Sent(wire.MsgQuery)
	f.backend.Write(wire.AppendQuery(nil, st.sql))
}

// answered ends the login, or the session if the server has refused something.
func (st *startup) answered(f *Frontend, answers []byte) {
	if e := firstError(answers); e != nil {
		f.giveBack(pool.Clean) // nothing has changed there
		f.fail(e)
		return
	}
	g := st.read(f.backend, f.deps.Names, answers)
	if g == nil {
		f.fail(pgerr.Internal(errFailed))
		return
	}
	f.backend.Settings = g.settings
	if f.sessions.wishes == nil || len(f.sessions.wishes) >= maxWished {
		f.sessions.wishes = map[wished]*grantedWishes{}
	}
	f.sessions.wishes[st.wished(f)] = g
	f.giveBack(pool.Clean)
	f.completeLogin(g)
}

func (st *startup) read(b *backend.Backend, names backend.Names, answers []byte) *grantedWishes {
	g := &grantedWishes{params: b.Params}
	without, values := st.pool.Params.Values(), b.Params.Values()
	var settings, home []state.Setting
	rows := 0
	var sc wire.Scanner
	for len(answers) > 0 {
		m, n, err := sc.Next(answers)
		if err != nil {
			return nil
		}
		answers = answers[n:]
		switch m.Type {
		case wire.MsgParameterStatus:
			if name, value, ok := wire.ParameterStatus(m.Body); ok {
				g.reported = append(g.reported, [2]string{string(name), string(value)})
			}
		case wire.MsgDataRow:
			row, ok := wire.Columns(m.Body, len(st.wishes))
			if !ok {
				return nil
			}
			rows++
			for i, w := range st.wishes {
				s := state.Setting{Name: strings.ToLower(w.Name), Value: string(row[i])}
				if !state.ASCII(w.Value) {
					s.Value = w.Value // the row is in the client's encoding, a startup packet in the server's
				}
				if at := names.Index(w.Name); at < 0 || values[at] == backend.Unknown {
					settings, home = append(settings, s), append(home, s)
				} else if s.Value = values[at]; s.Value != without[at] {
					home = append(home, s)
				}
			}
		}
	}
	if rows != 1 {
		return nil
	}
	g.settings, g.home = state.MakeSettings(settings), state.MakeSettings(home)
	return g
}

package frontend

import (
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// carry gives the backend the client's settings where they differ, before anything of the client's is sent. It reports false if there is
// nothing to change.
func (f *Frontend) carry() bool {
	b, o := f.backend, &f.own
	if o.params == b.Params && o.Settings == b.Settings && !o.sequences && !b.Unlisted {
		return false
	}
	var out []byte
	params, settings := b.Params, b.Settings
	if b.Unlisted {
		params, settings, out = b.Initial, none, wire.AppendQuery(nil, state.ResetSettings)
	}
	sql := f.deps.Names.SetStatements(params, o.params)
	if change := state.Change(settings, o.Settings); change != "" {
		sql = strings.TrimPrefix(sql+";"+change, ";")
	}
	if o.sequences {
		sql = strings.TrimPrefix(sql+";DISCARD SEQUENCES", ";")
	}
	if sql != "" {
		out = wire.AppendQuery(out, sql)
	}
	if out == nil {
		return false
	}
	f.stats.Carried++
	f.txBegan = f.now()
	f.ask(&question{errand: before, messages: out, limit: maxAnswers, then: (*Frontend).carried})
	return true
}

// carried goes on with the client's message. If a value was refused that is not sent: PostgreSQL, too, ends a session whose
// startup parameters it cannot take.
func (f *Frontend) carried(answers []byte) {
	b, o := f.backend, &f.own
	// An error is this client's only if the connection had no settings of another: those may be a time limit that hit our request,
	// or values that the role cannot take back one by one.
	switch e := firstError(answers); {
	case e == nil:
	case b.Settings != none && !b.Unlisted:
		b.Unlisted = true
		f.carry()
		return
	case b.Settings != none && e.Code == pgerr.QueryCanceled:
		f.waitAgain()
		return
	default:
		f.fail(e)
		return
	}
	reset := b.Unlisted
	b.Settings, b.Unlisted = o.Settings, false
	if reset && o.params != b.Params && f.carry() { // the server's own values have changed since the login
		return
	}
	if changed := canonical(f.deps.Names, o.params, b.Params); len(changed) > 0 && f.startup == nil {
		f.conn.Write(changed)
	}
	o.params = b.Params
	if f.asked.cancelled {
		f.stats.QueueCancels++
		f.giveBack(pool.Clean)
		f.refuse(pgerr.Canceled())
		return
	}
	f.activate()
}

// canonical tells the client the values as the server spells them, where it was told something else.
func canonical(names backend.Names, was, is backend.Params) (out []byte) {
	told, now := was.Values(), is.Values()
	for i, name := range names {
		if now[i] != told[i] && now[i] != backend.Unknown {
			out = wire.AppendParameterStatus(out, name, now[i])
		}
	}
	return out
}

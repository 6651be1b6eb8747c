package frontend

import (
	"errors"
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// maxParamAnswers bounds what is kept of the answers to our own SET statements.
const maxParamAnswers = 1 << 20

var errLongAnswer = errors.New("the settings of the session are too long")

// applyParams gives the backend the client's parameters where they differ, before anything of the client's is sent. It
// reports false if there is nothing to change.
func (f *Frontend) applyParams() bool {
	b := f.backend
	params, settings := b.Params, b.Settings
	if b.Unlisted {
		params, settings = b.Initial, none
	}
	sql := f.deps.Names.SetStatements(params, f.params)
	if change := state.Change(settings, f.own.Settings); change != "" {
		sql = strings.TrimPrefix(sql+";"+change, ";")
	}
	if f.own.sequences {
		sql = strings.TrimPrefix(sql+";DISCARD SEQUENCES", ";")
	}
	if sql == "" && !b.Unlisted {
		return false
	}
	f.stats.Carried++
	f.phase, f.cancelled = applyingParams, f.cancelled && f.phase == applyingParams
	f.txBegan = f.now()
	if f.startup != nil {
		f.startup.asked = false
	}
	var out []byte
	if b.Unlisted {
		b.Tracker.Sent(wire.MsgQuery)
		out = wire.AppendQuery(out, state.ResetSettings)
	}
	if sql != "" {
		b.Tracker.Sent(wire.MsgQuery)
		out = wire.AppendQuery(out, sql)
	}
	b.Write(out)
	return true
}

// answeredUs collects the answers to a request of our own, which the client does not see, and goes on behind the last.
func (f *Frontend) answeredUs(p []byte) {
	if len(f.backend.Answers) <= maxParamAnswers {
		f.backend.Answers = append(f.backend.Answers, p...)
	}
	b := f.backend
	if !b.Tracker.AtRest() || !b.AtBoundary() {
		return
	}
	answers := f.backend.Answers
	f.backend.Answers = nil
	if len(answers) > maxParamAnswers {
		answers = wire.AppendError(nil, pgerr.Internal(errLongAnswer))
	}
	if f.names != nil {
		f.names.Granted() // our Query has dropped the unnamed statement
	}
	if f.phase == applyingParams {
		f.paramsAnswered(answers)
		return
	}
	if w := f.own.way; w != nil && w.asks {
		respelt(f, answers)
		return
	}
	if out := f.own.answered(b, f.deps.Names, answers); len(out) > 0 {
		f.conn.Write(out)
	}
	f.phase = active
	if f.done(); f.phase != ended {
		f.conn.Resume()
	}
}

// paramsAnswered goes on with the client's message. If a value was refused that is not sent: PostgreSQL, too, ends a session whose
// startup parameters it cannot take.
func (f *Frontend) paramsAnswered(answers []byte) {
	b := f.backend
	if f.startup != nil && f.startup.asked {
		f.startup.answered(f, answers)
		return
	}
	// An error is this client's only if the connection had no settings of another: those may be a time limit that hit our request,
	// or values that the role cannot take back one by one.
	switch e := firstError(answers); {
	case e == nil:
	case b.Settings != none && !b.Unlisted:
		b.Unlisted = true
		f.applyParams()
		return
	case b.Settings != none && e.Code == pgerr.QueryCanceled:
		f.waitAgain()
		return
	default:
		f.fail(e)
		return
	}
	reset := b.Unlisted
	b.Settings, b.Unlisted = f.own.Settings, false
	if reset && f.params != b.Params && f.applyParams() { // the server's own values have changed since the login
		return
	}
	if f.startup != nil {
		f.startup.ask(f)
		return
	}
	if changed := canonical(f.deps.Names, f.params, b.Params); len(changed) > 0 {
		f.conn.Write(changed)
	}
	f.params = b.Params
	if f.cancelled {
		f.stats.QueueCancels++
		f.giveBack(pool.Clean)
		f.refuse(pgerr.Canceled())
		return
	}
	f.activate()
}

func firstError(p []byte) (first *pgerr.Error) {
	var sc wire.Scanner
	for first == nil && len(p) > 0 {
		m, n, err := sc.Next(p)
		if err != nil {
			break // the backend has read it before and would have failed
		}
		if m.Type == wire.MsgErrorResponse && m.First && m.Last {
			first = wire.ParseError(m.Body)
		}
		p = p[n:]
	}
	return first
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

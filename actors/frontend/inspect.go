package frontend

import (
	"encoding/binary"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/backend/cancellease"
	"fencepost/actors/backend/prepared"
	"fencepost/actors/lane"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// own is what PostgreSQL keeps for a session beside the parameters that it reports. In transaction and statement mode that belongs
// to the client: while statements are sent, runs notes those that may leave something; when the transaction is over, ask has the
// server say what they have left (phase inspecting). Settings are given to the client's next backend (applyParams); for other
// things the client keeps the backend that has them.
type own struct {
	Settings state.Settings
	changes  *state.Changes // what was sent since the server was asked, nil while it was harmless
	question *state.Question
	// home are the settings of the client's startup packet that its pool's servers do not have by themselves; way is what leads back there.
	home state.Settings
	way  *way

	Pins state.Pins // apart from Settings, with the other small fields
	// sequences: the client calls currval or lastval. Its transactions begin without a number, which would be another client's.
	sequences bool
	repeats   uint8 // how often in a row a request of our own was cancelled
	session   bool  // session mode: the client keeps its backend whatever it does
	failed    bool  // the question was not answered: it is asked again after the next transaction
}

func (o *own) kept() state.Kept { return state.Kept{Settings: o.Settings, Pins: o.Pins} }

// stays reports whether the client keeps its backend between transactions.
func (o *own) stays() bool { return o.session || o.Pins != 0 }

// maxRepeats outlasts all cancels that can be on their way: PostgreSQL signals the process and then its group, so each may hit twice.
const maxRepeats = 2 * cancellease.MaxInFlight

// repeat reports whether a request of our own with these answers is sent again: a cancel has hit it that came too late for the
// client's statement.
func (o *own) repeat(b *backend.Backend, answers []byte) bool {
	if e := firstError(answers); e != nil && e.Code == pgerr.QueryCanceled && b.Tracker.Status() == wire.TxIdle && o.repeats < maxRepeats {
		o.repeats++
		return true
	}
	o.repeats = 0
	return false
}

// runs notes what a statement that is sent may do to the session; nil is nothing.
func runs(f *Frontend, r *state.Report) {
	if r == nil {
		return
	}
	f.stats.Examined++
	if r.Does&(state.Reinterprets|state.Resets|state.ResetsAll) != 0 {
		f.backend.Statements.Reinterprets()
	}
	if r.Does&state.Hidden != 0 {
		f.backend.Statements.Hides()
	}
	if r.Does&^state.Reinterprets == 0 { // SET LOCAL, ALTER
		return
	}
	o := &f.own
	o.sequences = o.sequences || r.Does&state.Sequences != 0
	if o.changes == nil {
		o.changes = new(state.Changes)
	}
	o.changes.Add(r, f.deps.Names.Reported(f.backend.Params))
}

// hidden is the report on what runs without a text to read.
var hidden = state.Report{Does: state.Hidden | state.Keeps}

// whatRuns reads a Query, as far as it is there, or a FunctionCall.
func whatRuns(m *wire.Fragment) *state.Report {
	switch {
	case m.Type == wire.MsgFunctionCall && len(m.Body) >= 4 && largeObjects[binary.BigEndian.Uint32(m.Body)]:
		return nil
	case m.Type == wire.MsgFunctionCall, !m.Last:
		return state.Unread()
	}
	return state.Read(m.Body)
}

// largeObjects are the functions that drivers call by FunctionCall: lo_open, lo_close, loread and so on.
var largeObjects = map[uint32]bool{715: true, 764: true, 767: true, 952: true, 953: true, 954: true, 955: true, 956: true, 957: true,
	958: true, 964: true, 1004: true, 3170: true, 3171: true, 3172: true}

// ask asks a backend whose transaction is over what that has left in the session; false if it is known without.
func (o *own) ask(b *backend.Backend, names backend.Names) bool {
	if b.Reports != b.Explained {
		o.explain(b)
	}
	if o.changes == nil || o.failed {
		return false
	}
	q := o.changes.Question(o.kept(), b.Undone)
	o.question = &q
	if q.SQL == "" {
		o.learn(b, names, &state.Answer{})
		return false
	}
	b.Tracker.Sent(wire.MsgQuery)
	b.Write(wire.AppendQuery(nil, q.SQL))
	return true
}

// explain accounts for parameters that the server has reported with other values than the transaction began with.
func (o *own) explain(b *backend.Backend) {
	was := b.Explained
	was.ReadOnly, b.Explained = b.Reports.ReadOnly, b.Reports
	switch {
	case was.User != b.Reports.User:
		o.Pins |= state.Fixed
	case o.changes != nil:
	case was == b.Reports: // as a rule the server is being demoted, and a question under way would cost the client its session
		b.Unlisted = true
	default:
		o.changes = new(state.Changes)
		o.changes.Add(&hidden, nil)
	}
}

// answered reads the answers and returns those messages that are the client's: what servers say unasked.
func (o *own) answered(b *backend.Backend, names backend.Names, answers []byte) []byte {
	out := unasked(answers)
	if o.repeat(b, answers) {
		return out // the changes stay, so ask asks again
	}
	var a state.Answer
	var sc wire.Scanner
	for len(answers) > 0 {
		m, n, err := sc.Next(answers)
		if err != nil {
			break // the backend has read it before and would have failed
		}
		switch m.Type {
		case wire.MsgDataRow:
			if row, ok := wire.Columns(m.Body, 3); ok {
				a.Row(row[0], row[1], row[2])
			}
		case wire.MsgErrorResponse: // by a time limit of the client's own, for example
			o.failed = true
		}
		answers = answers[n:]
	}
	if o.failed {
		o.Pins |= state.Unknown
	} else {
		o.learn(b, names, &a)
	}
	return out
}

func (o *own) learn(b *backend.Backend, names backend.Names, a *state.Answer) {
	reported := names.Reported(b.Params)
	kept := o.changes.After(o.kept(), *o.question, a, reported)
	// PostgreSQL notices only the first temporary object of a connection, which may have been another client's.
	temporary := kept.Pins&state.Temporary != 0 && (o.Pins&state.Temporary == 0 || o.changes.May(state.Leaves))
	o.Settings, o.Pins = kept.Settings, kept.Pins
	b.Unlisted = b.Unlisted || o.changes.May(state.Hidden)
	if temporary || a.Lacks(b.Statements.Len()) {
		b.Statements.Distrust()
	}
	b.Statements.TemporarySchema = b.Statements.TemporarySchema || a.TemporarySchema
	b.Statements.Committed(!b.Undone)
	o.changes, o.question = nil, nil
	b.Settings, b.Undone = o.Settings, false
	o.Settings = o.Settings.Beside(o.home, reported) // a function may have reset them
}

// settled goes on when it is known what a transaction that is over has left: the client keeps its backend or gives it back. It
// reports false if that has ended the session.
func settled(f *Frontend) bool {
	f.phase = active
	f.listening.sendReady()
	if f.own.Pins != f.backend.Pins {
		if e := pinned(f); e != nil {
			f.fail(e)
			return false
		}
	}
	if f.own.changes == nil {
		f.backend.Statements.Reading.Change = 0
	}
	if !f.own.stays() {
		over(f)
	} else if f.listening != nil {
		f.listening.deliver()
	}
	return true
}

// pinned makes it known that a client keeps its backend, or why it does has changed; an error if its database does not allow that.
func pinned(f *Frontend) *pgerr.Error {
	b := f.backend
	news := f.own.Pins &^ b.Pins
	if news != 0 && f.route.RefusePins {
		return pgerr.PinRefused(f.own.Pins.String())
	}
	first := b.Pins == 0
	if b.Pins = f.own.Pins; first {
		f.root.Send(f.lane, &lane.Kept{Backend: b})
		f.sessions.pins.report(f)
	}
	return nil
}

// leaves reports whether a text shows that it leaves something that keeps the client on its backend.
func leaves(sql []byte) bool {
	r := state.Read(sql)
	return r != nil && r.Does&(state.Leaves|state.Sticks) != 0
}

// refusePin has a Query fail that leaves something, where that is refused: a message that fails and a Sync take its place. It reports false
// if the Query may go on.
func refusePin(ed *edit, p, before []byte) bool {
	f, size := ed.f, messageSize(p)
	t := &f.backend.Tracker
	if size < 0 || len(p) < wire.HeaderSize+size || t.Skipping() || t.CopyingIn() || t.Pinned() || !leaves(messageBody(p, size)) {
		return false
	}
	if f.names == nil {
		f.names = prepared.NewNames(&f.sessions.statements)
	}
	ed.begin(before, f.sessions.scratch)
	ed.out = wire.AppendSync(f.names.Refuse(ed.out, &f.backend.Statements, pgerr.StatementPins()))
	ed.noted = t.Sent(wire.MsgSync)
	ed.drop(wire.HeaderSize + size)
	return true
}

// pinLog says in the log that clients keep backends, once a minute.
type pinLog struct {
	last  time.Time
	count int // since
}

func (l *pinLog) report(f *Frontend) {
	l.count++
	if now := f.loop.Now(); l.last.IsZero() || now.Sub(l.last) >= time.Minute {
		f.deps.Log.Info().Uint64("client", f.id).Str("user", f.user).Str("database", f.database).Str("reason", f.own.Pins.String()).
			Int("clients", l.count).Msg("clients keep their server connections between transactions")
		l.last, l.count = now, 0
	}
}

// searchPath is what the names in a statement's text are looked up by, as far as it is known.
func (o *own) searchPath(names backend.Names, p backend.Params) string {
	path, ok := o.Settings.Value("search_path")
	if !ok {
		path = names.Value(p, "search_path")
	}
	role, _ := o.Settings.Value("role") // "$user"
	return path + "\x00" + role
}

// soils reports whether the client, which leaves, has more on its backend than the backend's Settings say; sticks whether only
// closing the connection removes it.
func (o *own) soils() (soils, sticks bool) {
	return !o.session && (o.changes != nil || o.Pins != 0), o.Pins&state.Fixed != 0 || o.changes.May(state.Sticks)
}

package backend

import (
	"strings"
	"unique"

	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Names are the parameters that are carried from client to backend: those a server reports by ParameterStatus and a
// client may set. The order is fixed for the life of the process.
type Names []string

// BaseNames are the parameters PgBouncer tracks.
var BaseNames = Names{"client_encoding", "DateStyle", "TimeZone", "standard_conforming_strings", "application_name"}

// Index finds a name, whatever its case; -1 if it is not tracked.
func (n Names) Index(name string) int {
	for i, x := range n {
		if strings.EqualFold(x, name) {
			return i
		}
	}
	return -1
}

// Tracks reports whether a parameter is tracked.
func (n Names) Tracks(name string) bool { return n.Index(name) >= 0 }

// Reported tells which parameters a server with the values p reports: it announces every change of these.
func (n Names) Reported(p Params) func(name string) bool {
	return func(name string) bool {
		i := n.Index(name)
		return i >= 0 && p.Values()[i] != Unknown
	}
}

// IndexBytes is Index without a conversion.
func (n Names) IndexBytes(name []byte) int {
	for i, x := range n {
		if len(x) == len(name) && strings.EqualFold(x, string(name)) {
			return i
		}
	}
	return -1
}

// Params are the values of all tracked parameters, in the order of Names. Equal values are the same Params, so that "do
// they differ?" is one comparison, and thousands of clients with the same values share one copy. A value may be Unknown:
// then it is never carried.
type Params struct{ h unique.Handle[string] }

// Key is the same for equal Params.
func (p Params) Key() unique.Handle[string] { return p.h }

// Unknown is the value of a parameter the server does not report, or a client does not ask for. No server and no client can
// send it.
const Unknown = "\x00"

// UnknownValues is a list of n values, all Unknown.
func UnknownValues(n int) []string {
	v := make([]string, n)
	for i := range v {
		v[i] = Unknown
	}
	return v
}

// MakeParams interns values, which must be as many as there are names. They are kept in one string: each with a mark in
// front that tells Unknown from a value, and a zero byte, which is in no value, between them.
func MakeParams(values []string) Params {
	var b strings.Builder
	for i, v := range values {
		if i > 0 {
			b.WriteByte(0)
		}
		if v == Unknown {
			b.WriteByte('?')
		} else {
			b.WriteByte('=')
			b.WriteString(v)
		}
	}
	return Params{unique.Make(b.String())}
}

// Known reports whether p was made by MakeParams.
func (p Params) Known() bool { return p != Params{} }

// Values splits p.
func (p Params) Values() []string {
	v := strings.Split(p.h.Value(), "\x00")
	for i, x := range v {
		if x == "?" {
			v[i] = Unknown
		} else {
			v[i] = x[1:]
		}
	}
	return v
}

// With is p with one value changed.
func (p Params) With(i int, value string) Params {
	v := p.Values()
	if v[i] == value {
		return p
	}
	v[i] = value
	return MakeParams(v)
}

// Value is the value of one parameter in p, "" if it is not tracked or not known.
func (n Names) Value(p Params, name string) string {
	i := n.Index(name)
	if i < 0 || !p.Known() {
		return ""
	}
	rest := p.h.Value() // without Values, which allocates
	for range i {
		_, rest, _ = strings.Cut(rest, "\x00")
	}
	v, _, _ := strings.Cut(rest, "\x00")
	return v[1:] // "?" has nothing behind its mark
}

// Reset is p behind a RESET ALL, on a connection that began with initial. What was set has a value that is not known: the server's own may
// have changed meanwhile.
func (p Params) Reset(initial Params) Params {
	v := p.Values()
	for i, x := range initial.Values() {
		if v[i] != x {
			v[i] = anyValue
		}
	}
	return MakeParams(v)
}

// anyValue differs from all that a server reports.
const anyValue = "\x01"

// SetStatements change the values in have to those in want. Where have is unknown the server does not report the parameter, and it is left alone.
func (n Names) SetStatements(have, want Params) (sql []string) {
	if have == want {
		return nil
	}
	h, w := have.Values(), want.Values()
	for i, name := range n {
		if w[i] == Unknown || h[i] == Unknown || h[i] == w[i] {
			continue
		}
		var b strings.Builder
		if strings.EqualFold(name, "search_path") { // SET takes a quoted list for one name
			b.WriteString("SELECT pg_catalog.set_config('search_path',")
			state.Quote(&b, w[i])
			b.WriteString(",false)")
		} else {
			b.WriteString("SET " + name + "=")
			state.Quote(&b, w[i])
		}
		sql = append(sql, b.String())
	}
	return sql
}

// Told are the values of the parameters that servers report and a session can change.
type Told struct {
	Params  Params // those among the Names
	Reports Params // the others. They show what a trigger or a view has done behind a harmless text
}

// reportNames are the names of Reports, as servers spell them.
var reportNames = Names{SessionUser: "session_authorization", ReadOnly: "default_transaction_read_only", "is_superuser", "search_path", "IntervalStyle", "scram_iterations"}

// Places in Reports.
const (
	SessionUser = iota
	ReadOnly
)

// NoReports are those of a server that has reported nothing.
var NoReports = MakeParams(UnknownValues(len(reportNames)))

// Reported is the Reports p with one more report.
func (p Params) Reported(tracked Names, name, value string) Params {
	if i := reportNames.Index(name); i >= 0 && !tracked.Tracks(name) {
		return p.With(i, value)
	}
	return p
}

// SessionUserOf returns the session_authorization of t, whether or not that parameter is tracked. It is "" if no server has reported it.
func (n Names) SessionUserOf(t Told) string {
	name := reportNames[SessionUser]
	if n.Tracks(name) {
		return n.Value(t.Params, name)
	}
	return reportNames.Value(t.Reports, name)
}

// As is p with the value that other has in one place.
func (p Params) As(other Params, i int) Params {
	if p == other || !p.Known() {
		return other
	}
	return p.With(i, other.Values()[i])
}

// Tell is a ParameterStatus for each value that is not what the client was told.
func (n Names) Tell(was, is Told) (out []byte) {
	tell := func(names Names, was, is Params) {
		told, now := was.Values(), is.Values()
		for i, name := range names {
			if now[i] != told[i] && now[i] != Unknown {
				out = wire.AppendParameterStatus(out, name, now[i])
			}
		}
	}
	tell(n, was.Params, is.Params)
	tell(reportNames, was.Reports, is.Reports)
	return out
}

// reading remembers the last result of Backend.Reading, which each Bind of a named statement needs.
type reading struct {
	params   Params
	settings state.Settings
	values   string
}

// Reading joins the values that b has of the settings in sqltext.Interpreting, and of those that affect plans.
func (b *Backend) Reading() string {
	params, settings := b.told.Params, b.settings
	if b.HasPrelude() {
		params, settings = b.prelude.clientKnows.Params, b.prelude.settings
	}
	if b.reading.params != params || b.reading.settings != settings {
		var all strings.Builder
		values := params.Values()
		for _, name := range sqltext.Interpreting {
			value, ok := settings.Value(name)
			if i := b.deps.Names.Index(name); !ok && i >= 0 && values[i] != Unknown {
				value = values[i]
			}
			all.WriteString(value)
			all.WriteByte(0)
		}
		settings.WritePlannerSettings(&all)
		all.WriteByte(0)
		b.reading = reading{params, settings, all.String()}
	}
	return b.reading.values
}

package backend

import (
	"strings"
	"unique"

	"fencepost/internal/sqltext"
	"fencepost/internal/state"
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

// Overlay is p with the values of over that are not Unknown.
func (p Params) Overlay(over []string) Params {
	if over == nil {
		return p
	}
	v := p.Values()
	for i, x := range over {
		if x != Unknown {
			v[i] = x
		}
	}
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

// SetStatements is the SQL that changes the values in have to those in want, "" if there is nothing to change. Where
// have is unknown the server does not report the parameter, and it is left alone.
func (n Names) SetStatements(have, want Params) string {
	if have == want {
		return ""
	}
	h, w := have.Values(), want.Values()
	var b strings.Builder
	for i, name := range n {
		if w[i] == Unknown || h[i] == Unknown || h[i] == w[i] {
			continue
		}
		if b.Len() > 0 {
			b.WriteByte(';')
		}
		if strings.EqualFold(name, "search_path") { // SET takes a quoted list for one name
			b.WriteString("SELECT pg_catalog.set_config('search_path',")
			state.Quote(&b, w[i])
			b.WriteString(",false)")
			continue
		}
		b.WriteString("SET ")
		b.WriteString(name)
		b.WriteByte('=')
		state.Quote(&b, w[i])
	}
	return b.String()
}

// Reports are the parameters that newer servers report and a client may set, where they are not among the Names. They show what a
// trigger or a view has done behind a harmless text.
type Reports struct{ SearchPath, ReadOnly, Iterations, User string }

func (r *Reports) note(name, value []byte) {
	switch string(name) {
	case "search_path":
		r.SearchPath = string(value)
	case "default_transaction_read_only":
		r.ReadOnly = string(value)
	case "scram_iterations":
		r.Iterations = string(value)
	case "session_authorization":
		r.User = string(value)
	}
}

// reading remembers the last result of Names.Reading, which each Bind of a named statement needs.
type reading struct {
	params   Params
	settings state.Settings
	values   string
}

// Reading joins the values that b has of the settings in sqltext.Interpreting.
func (n Names) Reading(b *Backend) string {
	if b.reading.params != b.Params || b.reading.settings != b.Settings {
		var all strings.Builder
		values := b.Params.Values()
		for _, name := range sqltext.Interpreting {
			value, ok := b.Settings.Value(name)
			if i := n.Index(name); !ok && i >= 0 && values[i] != Unknown {
				value = values[i]
			}
			all.WriteString(value)
			all.WriteByte(0)
		}
		b.reading = reading{b.Params, b.Settings, all.String()}
	}
	return b.reading.values
}

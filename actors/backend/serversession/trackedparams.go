package serversession

import (
	"strings"
	"unique"

	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// TrackedParamNames lists the parameters whose values Fencepost copies from a client to its backend. They are parameters that a server
// reports with ParameterStatus and that a client may set. The order is fixed for the life of the process.
type TrackedParamNames []string

// DefaultTrackedParams are the parameters PgBouncer tracks.
var DefaultTrackedParams = TrackedParamNames{"client_encoding", "DateStyle", "TimeZone", "standard_conforming_strings", "application_name"}

// Index returns the position of a name, ignoring case, or -1 if the parameter is not tracked.
func (n TrackedParamNames) Index(name string) int {
	for i, x := range n {
		if strings.EqualFold(x, name) {
			return i
		}
	}
	return -1
}

// Tracks reports whether a parameter is tracked.
func (n TrackedParamNames) Tracks(name string) bool { return n.Index(name) >= 0 }

// IsReportedFunc returns a function that says whether a parameter is tracked and has a known value in p. A server with the values p reports
// every change of such a parameter.
func (n TrackedParamNames) IsReportedFunc(p ParamValues) func(name string) bool {
	return func(name string) bool {
		i := n.Index(name)
		return i >= 0 && p.Values()[i] != UnknownValue
	}
}

// IndexBytes is like Index, for a name in a byte slice. It spares the caller a conversion to a string.
func (n TrackedParamNames) IndexBytes(name []byte) int {
	for i, x := range n {
		if len(x) == len(name) && strings.EqualFold(x, string(name)) {
			return i
		}
	}
	return -1
}

// ParamValues holds the values of all tracked parameters, in the order of TrackedParamNames. The values are interned, so two ParamValues
// are compared in one step, and thousands of clients with the same values share one copy. A parameter whose value is UnknownValue is never
// set on a server.
type ParamValues struct{ h unique.Handle[string] }

// Key returns the interned handle of p, which is the same for equal ParamValues.
func (p ParamValues) Key() unique.Handle[string] { return p.h }

// UnknownValue is the value of a parameter that the server does not report, or that a client has not set. Neither a server nor a client can
// send this value.
const UnknownValue = "\x00"

// UnknownValues returns a list of n times UnknownValue.
func UnknownValues(n int) []string {
	v := make([]string, n)
	for i := range v {
		v[i] = UnknownValue
	}
	return v
}

// MakeParamValues interns values, which must have one element for each name. They are stored in one string, separated by zero bytes, which no
// value contains. Each has a prefix byte: '?' for UnknownValue, and '=' for a real value.
func MakeParamValues(values []string) ParamValues {
	var b strings.Builder
	for i, v := range values {
		if i > 0 {
			b.WriteByte(0)
		}
		if v == UnknownValue {
			b.WriteByte('?')
		} else {
			b.WriteByte('=')
			b.WriteString(v)
		}
	}
	return ParamValues{unique.Make(b.String())}
}

// IsInitialized reports whether p was made by MakeParamValues.
func (p ParamValues) IsInitialized() bool { return p != ParamValues{} }

// Values returns the values of p in a new slice.
func (p ParamValues) Values() []string {
	v := strings.Split(p.h.Value(), "\x00")
	for i, x := range v {
		if x == "?" {
			v[i] = UnknownValue
		} else {
			v[i] = x[1:]
		}
	}
	return v
}

// WithValue returns p with the value at index i replaced.
func (p ParamValues) WithValue(i int, value string) ParamValues {
	v := p.Values()
	if v[i] == value {
		return p
	}
	v[i] = value
	return MakeParamValues(v)
}

// Value returns the value of one parameter in p, or "" if the parameter is not tracked or its value is unknown.
func (n TrackedParamNames) Value(p ParamValues, name string) string {
	i := n.Index(name)
	if i < 0 || !p.IsInitialized() {
		return ""
	}
	rest := p.h.Value() // This avoids Values, which allocates.
	for range i {
		_, rest, _ = strings.Cut(rest, "\x00")
	}
	v, _, _ := strings.Cut(rest, "\x00")
	return v[1:] // For UnknownValue, nothing follows the prefix '?'.
}

// AfterResetAll returns p as it is after a RESET ALL, on a connection that began with the given initial values. Each value that differs
// from its initial value becomes mismatchValue, because the server's default may have changed in the meantime.
func (p ParamValues) AfterResetAll(initial ParamValues) ParamValues {
	v := p.Values()
	for i, x := range initial.Values() {
		if v[i] != x {
			v[i] = mismatchValue
		}
	}
	return MakeParamValues(v)
}

// mismatchValue differs from every value that a server reports, so a parameter with this value is always set again.
const mismatchValue = "\x01"

// SetStatements returns the SQL statements that change a server's present values (have) to the wanted values (want). It skips a parameter
// that the server does not report, or whose wanted value is UnknownValue.
func (n TrackedParamNames) SetStatements(have, want ParamValues) (sql []string) {
	if have == want {
		return nil
	}
	h, w := have.Values(), want.Values()
	for i, name := range n {
		if w[i] == UnknownValue || h[i] == UnknownValue || h[i] == w[i] {
			continue
		}
		var b strings.Builder
		if strings.EqualFold(name, "search_path") { // SET would treat a quoted list as one schema name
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

// ReportedParams are the values of the parameters that servers report and a session can change.
type ReportedParams struct {
	Tracked   ParamValues // the parameters in TrackedParamNames
	Untracked ParamValues // the others, which reveal what a trigger or a view has changed during harmless-looking SQL
}

// untrackedParamNames are the names of the values in ReportedParams.Untracked, as servers spell them.
var untrackedParamNames = TrackedParamNames{
	SessionUserIndex: "session_authorization",
	ReadOnlyIndex:    ReadOnlyParam,
	"is_superuser",
	"search_path",
	"IntervalStyle",
	"scram_iterations",
}

// ReadOnlyParam is the parameter whose value is at ReadOnlyIndex in ReportedParams.Untracked.
const ReadOnlyParam = "default_transaction_read_only"

// Indexes into ReportedParams.Untracked.
const (
	SessionUserIndex = iota
	ReadOnlyIndex
)

// NoUntrackedParams is the value of ReportedParams.Untracked for a server that has reported nothing.
var NoUntrackedParams = MakeParamValues(UnknownValues(len(untrackedParamNames)))

// WithUntrackedReport returns the untracked values p, updated by one ParameterStatus. It returns p unchanged if the parameter is tracked,
// or is not in untrackedParamNames.
func (p ParamValues) WithUntrackedReport(tracked TrackedParamNames, name, value string) ParamValues {
	if i := untrackedParamNames.Index(name); i >= 0 && !tracked.Tracks(name) {
		return p.WithValue(i, value)
	}
	return p
}

// SessionUserOf returns the session_authorization of t, whether or not that parameter is tracked. It is "" if no server has reported it.
func (n TrackedParamNames) SessionUserOf(t ReportedParams) string {
	name := untrackedParamNames[SessionUserIndex]
	if n.Tracks(name) {
		return n.Value(t.Tracked, name)
	}
	return untrackedParamNames.Value(t.Untracked, name)
}

// WithValueFrom returns p with the value at index i taken from other. It returns other if p is not initialized.
func (p ParamValues) WithValueFrom(other ParamValues, i int) ParamValues {
	if p == other || !p.IsInitialized() {
		return other
	}
	return p.WithValue(i, other.Values()[i])
}

// ParameterStatusDiff returns a ParameterStatus message for each known value that has changed. The first argument holds the values that
// were last reported to the client, and the second holds the present values.
func (n TrackedParamNames) ParameterStatusDiff(was, is ReportedParams) (out []byte) {
	tell := func(names TrackedParamNames, was, is ParamValues) {
		told, now := was.Values(), is.Values()
		for i, name := range names {
			if now[i] != told[i] && now[i] != UnknownValue {
				out = wire.AppendParameterStatus(out, name, now[i])
			}
		}
	}
	tell(n, was.Tracked, is.Tracked)
	tell(untrackedParamNames, was.Untracked, is.Untracked)
	return out
}

package sqltext

import (
	"bytes"
	"slices"
)

// Does says what a text may do to the session it runs in.
type Does uint32

// What it may do.
const (
	Sets           Does = 1 << iota // gives settings another value: Report.Names
	Resets                          // leads some settings back to the values of the login: Report.ResetNames
	ResetsAll                       // leads all back
	Keeps                           // leaves something in the server that cannot go elsewhere
	Frees                           // removes such things
	Listens                         // LISTEN, UNLISTEN: Report.Channels
	Hidden                          // runs what cannot be seen here
	Sticks                          // leaves state that no query shows
	Sequences                       // asks for the last value that this session had of a sequence
	Leaves                          // plainly Keeps something beyond its transaction, if it succeeds
	Reinterprets                    // changes how the server reads later texts, by settings or definitions, perhaps only until the transaction ends
	TooLong                         // was not read
	Clears                          // drops all prepared statements
	Calls                           // Report.Functions, or a procedure: the catalog says what they do
	Prepares                        // SQL's PREPARE
	SetsUnread                      // is TooLong, and may be a LOAD or a SET for the session
	SizesBuffers                    // sets TempBuffers, perhaps only until the transaction ends
	Lasts                           // Sticks, and only the end of the connection removes that state
	Loads                           // LOAD, which Sticks and Lasts unless the server process has Report.Library already
	MovesLibraries                  // sets LibraryPath, perhaps only until the transaction ends
	DropsSome                       // has a DEALLOCATE among other statements or in a DO block, so that Facts.Deallocates is empty
)

// Report is what a text may do to its session. It is not changed any more.
type Report struct {
	Does       Does
	Signals    bool      // it calls pg_cancel_backend() or pg_terminate_backend()
	Names      []string  // of settings, in lower case
	ResetNames []string  // likewise, of those that go back and are not set again; "" is one whose name the text does not show
	Functions  []string  // called and not built in, without their schemas
	Parameters []int     // $n whose values are names of settings
	Locals     []int     // the same for settings that last as long as the transaction
	Drops      []string  // the names in its DEALLOCATE statements, all of them and in order; nil unless the text was read for certain
	Executes   string    // the name in a text that is one EXECUTE, also inside EXPLAIN or CREATE TABLE AS
	Library    string    // the name in a LOAD
	Channels   []Channel // of LISTEN and UNLISTEN, in order
	Subjects   []Subject // of the statements that are Vacates or ChangesLogins
}

// May reports whether the text may do any of d. r may be nil.
func (r *Report) May(d Does) bool { return r != nil && r.Does&d != 0 }

// Channel is a LISTEN or UNLISTEN in the text from Start to End, which is behind its semicolon if it has one. An UNLISTEN
// with an empty Name is UNLISTEN *.
type Channel struct {
	Name       string
	Unlisten   bool
	Start, End int
}

// MaxRead is how long a text may be that is read. To ask the server costs less than to read more.
const MaxRead = 256 << 10

// anything is what a text may do that cannot be read for certain.
const anything = Hidden | Keeps | Reinterprets | Clears

var (
	unread    = &Report{Does: anything | TooLong}
	unreadSet = &Report{Does: anything | TooLong | SetsUnread}
)

// Unread are the facts of what is too long, or not there as a whole.
func Unread() Facts { return Facts{Session: unread, Traits: Defines} }

// MaxNamed bounds each list of a Report but Channels and Drops. A full one may lack some.
const MaxNamed = 256

// Note adds a name to such a list.
func Note(names []string, name string) []string {
	if len(names) >= MaxNamed || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// Bound is the report on one execution of a text with Parameters. value returns that of $n, nil if it is not known.
func (r *Report) Bound(value func(n int) []byte) *Report {
	bound := reader{Report: *r}
	bound.Names, bound.Parameters = slices.Clone(r.Names), nil
	bound.ResetNames = slices.Clone(r.ResetNames)
	for _, n := range r.Parameters {
		if name := value(n); name == nil || len(name) > 4*MaxName || bytes.IndexByte(name, 0) >= 0 {
			bound.Does |= Sticks
		} else {
			bound.changes(Lower(bytes.Clone(name)), false)
		}
	}
	return &bound.Report
}

// SetsReading reports whether one of the Locals is among the Interpreting, or AffectsPlans, in one execution. value is as for Bound.
func (r *Report) SetsReading(value func(n int) []byte) bool {
	for _, n := range r.Locals {
		if name := value(n); name == nil || interprets(name) {
			return true
		}
	}
	return false
}

// LibraryPath is the setting that decides which file the name of a library stands for.
const LibraryPath = "dynamic_library_path"

// TempBuffers is the only setting that a server process refuses to change for the rest of its life, from its first use of a temporary table.
const TempBuffers = "temp_buffers"

// SetsTempBuffers reports whether one execution sets TempBuffers. value is as for Bound, and r may be nil.
func (r *Report) SetsTempBuffers(value func(n int) []byte) bool {
	if r == nil {
		return false
	}
	isItsName := func(n int) bool { return is(value(n), TempBuffers) }
	return r.May(SizesBuffers) || slices.ContainsFunc(r.Parameters, isItsName) || slices.ContainsFunc(r.Locals, isItsName)
}

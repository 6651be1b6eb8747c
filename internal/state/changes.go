package state

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"fencepost/internal/sqltext"
)

// Kept is what a client has that PostgreSQL keeps for a session. Settings go from one server connection to the next. As long as
// there are Pins the client stays with the one it has.
type Kept struct {
	Settings Settings
	Pins     Pins
	// Startup are the settings of the client's startup packet. Only Question reads them.
	Startup Settings
}

// Pins are reasons for a client to stay with its server connection.
type Pins uint8

// The reasons.
const (
	Temporary  Pins = 1 << iota // temporary tables and other temporary objects
	Locks                       // advisory locks
	Cursors                     // cursors WITH HOLD
	Statements                  // SQL's PREPARE
	Channels                    // LISTEN
	Fixed                       // a setting, or other state, that only this server connection can have
	Unknown                     // the server could not be asked
)

// PinNames are the reasons as the console and the metrics name them, by bit.
var PinNames = [...]string{"temporary_objects", "advisory_locks", "held_cursors", "prepared_statements", "listen", "session", "unknown"}

func (p Pins) String() string {
	var on []string
	for i, name := range PinNames {
		if p&(1<<i) != 0 {
			on = append(on, name)
		}
	}
	return strings.Join(on, ",")
}

// Changes gathers what a client's statements may have done to its session, until the transaction is over and the server can be
// asked (Question).
type Changes struct {
	Asked Question // last

	does       sqltext.Does
	names      []string // of settings that may have another value now
	resetNames []string // of settings whose last statement is a reset
	suspects   []string // of settings that code may have set
	functions  []string // called, whose sources may have others
	guesses    []string // what may be names of custom settings
	mayLock    bool     // code has run that takes an advisory lock
	// wasRefusedAReset says that a Question with TriesResets has failed. The list of all settings then takes the place of its resets.
	wasRefusedAReset bool

	discards  discards
	resets    codeResets
	longQuery sqltext.SetSearch // of the last Query that was too long to be read
}

// maxCarried is the size in bytes of all settings of a client beyond which it stays on its server connection.
const maxCarried = 64 << 10

// Add notes a text that is sent. tracked settings need no question: the server reports them.
func (c *Changes) Add(r *sqltext.Report, tracked func(name string) bool) {
	for _, name := range r.Names {
		if !ASCII(name) { // in another client's encoding it would name another setting
			c.note(sqltext.Sticks)
		} else if !tracked(name) {
			c.names = sqltext.Note(c.names, name)
			c.resetNames = without(c.resetNames, name)
			c.resets.forget(name)
			c.discards.isFollowed = true
		}
	}
	for _, name := range r.ResetNames {
		if !tracked(name) {
			c.resetNames = sqltext.Note(c.resetNames, name)
		}
	}
	for _, name := range r.Functions {
		c.functions = sqltext.Note(c.functions, name)
	}
	c.note(r.Does)
	if len(c.names) >= sqltext.MaxNamed || len(r.Names) >= sqltext.MaxNamed {
		c.note(sqltext.Sticks)
	}
	if len(c.resetNames) >= sqltext.MaxNamed || len(r.ResetNames) >= sqltext.MaxNamed {
		c.note(sqltext.ResetsAll)
	}
}

// Suspect notes settings that code may have set behind a text.
func (c *Changes) Suspect(names []string, tracked func(name string) bool) {
	for _, name := range names {
		c.discards.isFollowed = true
		switch {
		case tracked(name), slices.Contains(c.suspects, name):
		case len(c.suspects) < maxSuspects:
			c.suspects = append(c.suspects, name)
		default:
			c.note(sqltext.Hidden)
		}
	}
}

// maxSuspects bounds the names that Suspect and Guess keep.
const maxSuspects = 4 * sqltext.MaxNamed

// Guess notes what may be names of custom settings that unreadable code has set. names must not change afterwards.
func (c *Changes) Guess(names []string) {
	if c.guesses == nil {
		c.guesses = slices.Clip(names)
		return
	}
	for _, name := range names {
		if len(c.guesses) < maxSuspects && !slices.Contains(c.guesses, name) {
			c.guesses = append(c.guesses, name)
		}
	}
}

// SuspectLocks notes code that takes an advisory lock for the session.
func (c *Changes) SuspectLocks() { c.mayLock = true }

// NoteRefusedReset notes that the last Question, which had TriesResets, has failed.
func (c *Changes) NoteRefusedReset() { c.wasRefusedAReset = true }

// May reports whether a statement was sent that may do any of d. c may be nil.
func (c *Changes) May(d sqltext.Does) bool { return c != nil && c.does&d != 0 }

// BeginLongQuery notes that the next pieces are those of another Query that is too long to be read.
func (c *Changes) BeginLongQuery() { c.longQuery = sqltext.SetSearch{} }

// AddToLongQuery takes such a piece before it is sent.
func (c *Changes) AddToLongQuery(piece []byte) {
	c.longQuery.Add(piece)
	c.Add(&sqltext.Report{Names: c.longQuery.Custom}, func(string) bool { return false })
	c.longQuery.Custom = nil
	if c.longQuery.Found {
		c.does |= sqltext.SetsUnread
	}
}

// Answered notes answers of the server. set: one was the tag of a SET, which may be one whose name is unknown. all: no more are owed.
func (c *Changes) Answered(set, all bool) {
	if set && c.May(sqltext.SetsUnread) {
		c.note(sqltext.Sticks | sqltext.Lasts)
	}
	if all && !c.discards.haveSucceeded() {
		c.discards = discards{}
	}
	if all {
		c.does &^= sqltext.TooLong | sqltext.SetsUnread
	}
}

// Question is what the server is asked about a session when a transaction is over, on the connection where the changes were made.
// The zero value asks nothing.
type Question struct {
	SQL      string // returns rows of three columns: Answer.Row
	Things   bool   // ThingsQuery is asked as well
	Locks    bool   // and LocksQuery
	settings bool   // all settings are asked for
	// TriesResets says that SQL needs the right to change some settings, which the session's present role may lack.
	TriesResets bool
	Circumstances
}

// Circumstances are what a Question depends on besides the client.
type Circumstances struct {
	// Undone says that something has failed or was rolled back since the last Question.
	Undone bool
	// ManyLocks says that LocksQuery is expensive now. It is then not asked merely because unreadable code has run.
	ManyLocks bool
	Access
}

// Question finds out what has become of the session of a client that had kept.
func (c *Changes) Question(kept Kept, in Circumstances) (q Question) {
	q.Circumstances = in
	had := kept.Settings != Settings{}
	// A value asked for by name may be the server's own, after a SET that was refused or reset: the role may be unable to set it elsewhere.
	mayBeRefused := in.Undone && slices.ContainsFunc(c.names, declared)
	mayHaveSettings := had || len(c.names) > 0 || len(c.suspects) > 0
	mayHaveLostAny := mayHaveSettings && c.hasUnclearReset(in.Undone)
	q.settings = c.May(sqltext.Hidden) || mayHaveLostAny || mayBeRefused
	q.settings = q.settings || c.mayHaveReset(kept.Startup) || c.wasRefusedAReset
	q.Things = c.does&(sqltext.Keeps|sqltext.Hidden) != 0 || kept.Pins&^Fixed != 0 && c.does&(sqltext.Frees|sqltext.Resets|sqltext.ResetsAll) != 0
	expectsLocks := c.mayLock || q.Things && kept.Pins&Locks != 0
	q.Locks = expectsLocks || c.May(sqltext.Hidden) && !in.ManyLocks
	q.Things = q.Things || q.Locks
	q.Locks = q.Locks && !in.HiddenLocks

	var parts []string
	names := slices.Concat(c.names, c.suspects)
	slices.Sort(names)
	names = slices.Compact(names)
	lacksList := in.HiddenSettings && !mayBeRefused
	switch {
	case q.settings && lacksList:
		parts = append(parts, noSettingsQuery)
		names = allNames(kept.Settings, names)
	case q.settings:
		parts = append(parts, settingsQuery(in.Privileges))
		names = append(customNames(kept.Settings, names), role)
	default:
		for _, name := range c.resetNames {
			if _, isKept := kept.Settings.Value(name); isKept || slices.Contains(names, name) {
				q.TriesResets = true
				parts = append(parts, resetQuery(name))
				names = without(names, name)
			}
		}
	}
	for _, name := range names {
		if declared(name) || c.wasRefusedAReset && lacksList {
			parts = append(parts, valueQuery(name))
			continue
		}
		q.TriesResets = !q.settings || lacksList
		parts = append(parts, customQuery(name, q.settings))
	}
	// A guess may name a setting that only a superuser can read, so the simplest form of the query has none.
	if q.settings && len(c.guesses) > 0 && in.Privileges != NoCatalogs {
		parts = append(parts, guessesQuery(`pg_catalog.unnest(ARRAY[`+literals(c.guesses)+`]) AS guess`))
	}
	if q.settings && len(c.functions) > 0 && in.Privileges == AllCatalogs {
		parts = append(parts, sourcesQuery(c.functions))
	}
	q.SQL = strings.Join(parts, " UNION ALL ")
	c.Asked = q
	return q
}

// hasUnclearReset reports whether a text has a reset whose outcome only the list of all settings can show. After a failure that holds for
// every reset, because the server may refuse resetQuery too.
func (c *Changes) hasUnclearReset(undone bool) bool {
	isUnknown := func(name string) bool { return name == "" || !ASCII(name) }
	mayHaveFailed := undone && c.May(sqltext.Resets)
	return c.May(sqltext.ResetsAll) || mayHaveFailed || slices.ContainsFunc(c.resetNames, isUnknown)
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(names, func(other string) bool { return other == name })
}

// mayHaveReset reports whether code may have reset one of some settings. Asked for by name, the server's own value would pass for one
// that the code has set. Only pg_settings tells the two apart.
func (c *Changes) mayHaveReset(settings Settings) bool {
	return slices.ContainsFunc(c.suspects, func(name string) bool {
		_, found := settings.Value(name)
		return found && declared(name) && name != role
	})
}

// declared reports whether pg_settings is sure to have a setting, if it exists.
func declared(name string) bool { return !strings.Contains(name, ".") }

// allNames are those of the role, of the settings that a client had, and of those that it may have changed.
func allNames(kept Settings, changed []string) []string {
	names := append([]string{role}, changed...)
	for _, x := range kept.List() {
		names = append(names, x.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// customNames are those that pg_settings may not show: nobody has declared them.
func customNames(kept Settings, changed []string) (names []string) {
	for _, x := range kept.List() {
		if strings.Contains(x.Name, ".") {
			names = append(names, x.Name)
		}
	}
	for _, name := range changed {
		if strings.Contains(name, ".") && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// Answer is what the server said to a Question, row by row.
type Answer struct {
	settings          []Setting
	privileged, unset []string // names
	atDefault         []string
	pins              Pins
	shared            int
	counted           bool
	// TemporarySchema: the connection has had temporary objects.
	TemporarySchema bool
	// HasLoadedFDW says that the session has loaded postgres_fdw, and so may have sessions on other servers.
	HasLoadedFDW bool
	// AllLocks is the number of locks on the server, if LocksQuery was asked.
	AllLocks int
	// Sources are those of functions that were called, and that may leave what no query shows.
	Sources []Source
}

// Source is the body of a function.
type Source struct {
	Language string
	Text     []byte
}

// Functions are the names of those that were called although the catalog cannot say what they do.
func (c *Changes) Functions() []string { return c.functions }

// Lacks reports whether the server has fewer than n shared statements: SQL has dropped some.
func (a *Answer) Lacks(n int) bool { return a.counted && a.shared < n }

// Row takes one row of three columns; a value that is NULL is nil.
func (a *Answer) Row(kind, name, value []byte) {
	setting := string(sqltext.Lower(slices.Clone(name)))
	switch {
	case len(kind) == 1 && kind[0] == 'p' && len(name) == 1:
		a.pins |= 1 << (name[0] - '0')
	case string(kind) == "t":
		a.TemporarySchema = true
	case string(kind) == "f":
		text, _ := hex.AppendDecode(nil, value) // The server has encoded it.
		a.Sources = append(a.Sources, Source{Language: string(name), Text: text})
	case string(kind) == "r":
		a.HasLoadedFDW = true
	case string(kind) == "d":
		a.unset = append(a.unset, setting)
	case string(kind) == "n":
		a.shared, _ = strconv.Atoi(setting) // 0 is the safe side
		a.counted = true
		if string(value) == "true" {
			a.pins |= Statements
		}
	case string(kind) == "l":
		a.AllLocks, _ = strconv.Atoi(setting)
		if string(value) != "0" {
			a.pins |= Locks
		}
	case value == nil, setting == "transaction_isolation", setting == "transaction_read_only", setting == "transaction_deferrable":
	default:
		plain, err := hex.DecodeString(string(value))
		if err != nil {
			a.pins |= Fixed
		}
		if string(kind) == "e" {
			a.atDefault = append(a.atDefault, setting)
		}
		if string(kind) == "v" {
			a.privileged = append(a.privileged, setting)
		}
		a.settings = append(a.settings, Setting{Name: setting, Value: string(plain), IsReset: string(kind) == "c"})
	}
}

// Pins are those that the rows have shown.
func (a *Answer) Pins() Pins { return a.pins }

// After is what a client has that had kept before.
func (c *Changes) After(kept Kept, q Question, a *Answer, tracked func(name string) bool) Kept {
	var list []Setting
	if !q.settings {
		asked := slices.Concat(c.names, c.suspects, c.resetNames)
		list = slices.DeleteFunc(kept.Settings.List(), func(x Setting) bool { return slices.Contains(asked, x.Name) })
	}
	// No role is the usual state of a login. It goes along only where the client has asked for it.
	was, _ := kept.Settings.Value(role)
	roleless := was == "none" || slices.Contains(c.names, role) || slices.Contains(c.suspects, role)
	pins := kept.Pins & Fixed
	if !q.Things {
		pins = kept.Pins &^ Unknown
	}
	if c.May(sqltext.Sticks) {
		pins |= Fixed
	}
	if c.discards.haveSucceeded() && !c.discards.sticksAgain {
		pins &^= Fixed
	}
	for _, x := range a.settings {
		_, had := kept.Settings.Value(x.Name)
		switch {
		case tracked(x.Name), x == Setting{Name: role, Value: "none"} && !roleless, slices.Contains(a.unset, x.Name):
		case c.isMaskedReset(x.Name, a):
		case slices.Contains(a.privileged, x.Name) && !had && !slices.Contains(c.names, x.Name): // by a function with its owner's rights
			pins |= Fixed
		default:
			list = append(list, x)
		}
	}
	size := 0
	for _, x := range list {
		size += len(x.Name) + len(x.Value)
	}
	if size > maxCarried {
		list = nil
		pins |= Fixed
	}
	if q.Privileges == NoCatalogs && a.TemporarySchema { // the server cannot say whether that schema is empty, so the texts decide
		hasOlderObjects := kept.Pins&Temporary != 0 && !c.May(sqltext.Clears)
		if hasOlderObjects || c.May(sqltext.Leaves) && !c.mayLock {
			pins |= Temporary
		}
	}
	if q.HiddenLocks && c.isKnownToHaveLocks(kept) {
		pins |= Locks
	}
	return Kept{Settings: MakeSettings(list), Pins: pins | a.pins}
}

// isKnownToHaveLocks goes by the texts alone. They cannot show that all locks were released, except by DISCARD ALL.
func (c *Changes) isKnownToHaveLocks(kept Kept) bool {
	isGuess := c.May(sqltext.Hidden) && !c.May(sqltext.Leaves)
	hasOlderLocks := kept.Pins&Locks != 0 && !c.May(sqltext.Clears)
	return hasOlderLocks || c.mayLock && !isGuess
}

// ResetSettings is the SQL that removes all settings of a session, those with unknown names included.
const ResetSettings = "RESET ROLE;RESET ALL"

// DiscardNumbers is the SQL that makes a session forget what currval and lastval return.
const DiscardNumbers = "DISCARD SEQUENCES"

// Reseed is the SQL that undoes a setseed(). The clock makes the new seed independent of the old one.
const Reseed = "SELECT pg_catalog.setseed(pg_catalog.hashtextextended(pg_catalog.concat(pg_catalog.random(), pg_catalog.clock_timestamp()," +
	" pg_catalog.pg_backend_pid()), 0)::pg_catalog.float8 OPERATOR(pg_catalog./) 9.3e18)"

// Unlock is the SQL that releases a session's advisory locks.
const Unlock = "SELECT pg_catalog.pg_advisory_unlock_all()"

// Reset is the SQL that removes all that any client may have left on a server connection, but for SQL's prepared statements and
// what Sticks. Unlike DISCARD ALL it leaves the statements that clients share.
const Reset = "CLOSE ALL;SET SESSION AUTHORIZATION DEFAULT;RESET ROLE;RESET ALL;UNLISTEN *;SELECT pg_catalog.pg_advisory_unlock_all();" +
	"DISCARD TEMP;" + DiscardNumbers

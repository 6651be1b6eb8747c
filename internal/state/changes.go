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

	does      sqltext.Does
	names     []string // of settings that may have another value now
	suspects  []string // of settings that code may have set
	functions []string // called, whose sources may have others
}

// maxCarried is the size in bytes of all settings of a client beyond which it stays on its server connection.
const maxCarried = 64 << 10

// Add notes a text that is sent. tracked settings need no question: the server reports them.
func (c *Changes) Add(r *sqltext.Report, tracked func(name string) bool) {
	for _, name := range r.Names {
		if !ASCII(name) { // in another client's encoding it would name another setting
			c.does |= sqltext.Sticks
		} else if !tracked(name) {
			c.names = sqltext.Note(c.names, name)
		}
	}
	for _, name := range r.Functions {
		c.functions = sqltext.Note(c.functions, name)
	}
	c.does |= r.Does
	if len(c.names) >= sqltext.MaxNamed || len(r.Names) >= sqltext.MaxNamed {
		c.does |= sqltext.Sticks
	}
}

// Suspect notes settings that code may have set behind a text.
func (c *Changes) Suspect(names []string, tracked func(name string) bool) {
	for _, name := range names {
		if !tracked(name) && !slices.Contains(c.suspects, name) {
			c.suspects = append(c.suspects, name)
		}
	}
	if len(c.suspects) > 4*sqltext.MaxNamed {
		c.suspects, c.does = nil, c.does|sqltext.Sticks
	}
}

// May reports whether a statement was sent that may do any of d. c may be nil.
func (c *Changes) May(d sqltext.Does) bool { return c != nil && c.does&d != 0 }

// Answered notes answers of the server. set: one was the tag of a SET, whose name is unknown if its text was too long. all: no more are owed.
func (c *Changes) Answered(set, all bool) {
	if set && c.May(sqltext.TooLong) {
		c.does |= sqltext.Sticks
	}
	if all {
		c.does &^= sqltext.TooLong
	}
}

// Question is what the server is asked about a session when a transaction is over, on the connection where the changes were made.
// The zero value asks nothing.
type Question struct {
	SQL      string // returns rows of three columns: Answer.Row
	Things   bool   // ThingsQuery is asked as well
	settings bool   // all settings are asked for
}

// Question finds out what has become of the session of a client that had kept. undone: something has failed or was rolled back
// since.
func (c *Changes) Question(kept Kept, undone bool) (q Question) {
	had := kept.Settings != Settings{}
	// A value asked for by name may be the server's own, after a SET that was refused or reset: the role may be unable to set it elsewhere.
	q.settings = c.May(sqltext.Hidden) || c.May(sqltext.Resets|sqltext.ResetsAll) && (had || len(c.names) > 0) || undone && slices.ContainsFunc(c.names, declared)
	q.settings = q.settings || c.mayHaveReset(kept.Startup)
	q.Things = c.does&(sqltext.Keeps|sqltext.Hidden) != 0 || kept.Pins&^Fixed != 0 && c.does&(sqltext.Frees|sqltext.Resets|sqltext.ResetsAll) != 0
	var b strings.Builder
	part := func(sql string) {
		if b.Len() > 0 {
			b.WriteString(" UNION ALL ")
		}
		b.WriteString(sql)
	}
	names := slices.Concat(c.names, c.suspects)
	if q.settings {
		part(settingsQuery)
		names = append(customNames(kept.Settings, names), role)
	}
	for _, name := range names {
		part("SELECT 's',")
		Quote(&b, name)
		b.WriteString("," + hexOf + "pg_catalog.current_setting(")
		Quote(&b, name)
		b.WriteString(",true)" + hexEnd)
	}
	if len(c.functions) > 0 {
		part(sourcesBefore)
		for i, name := range c.functions {
			if i > 0 {
				b.WriteByte(',')
			}
			Quote(&b, name)
		}
		b.WriteString(sourcesBehind)
	}
	q.SQL = b.String()
	c.Asked = q
	return q
}

// mayHaveReset reports whether code may have reset one of some settings. Asked for by name, the server's own value would pass for one
// that the code has set. Only pg_settings tells the two apart.
func (c *Changes) mayHaveReset(settings Settings) bool {
	return slices.ContainsFunc(c.suspects, func(name string) bool {
		_, found := settings.Value(name)
		return found && declared(name) && name != role
	})
}

// IsQuestion reports whether sql is that of a Question.
func IsQuestion(sql string) bool {
	return strings.HasPrefix(sql, "SELECT 's',") || strings.HasPrefix(sql, "SELECT 'p',") || strings.HasPrefix(sql, settingsQuery)
}

// hexOf and hexEnd stand around a value, which then comes in the server's encoding whatever the client's is.
const (
	hexOf  = "pg_catalog.encode(pg_catalog.convert_to("
	hexEnd = ",pg_catalog.getdatabaseencoding()),'hex')"
)

// settingsQuery has a row for each setting of the session: 's' if the login may set it, else 'v' if it differs from the login's value. 'd' is
// a setting with a dot that is not the session's.
const settingsQuery = `SELECT CASE WHEN s.source OPERATOR(pg_catalog.<>) 'session' THEN 'd'` +
	` WHEN s.context OPERATOR(pg_catalog.=) 'user' THEN 's' WHEN s.setting OPERATOR(pg_catalog.=) s.reset_val THEN 'd'` +
	` WHEN (SELECT r.rolsuper FROM pg_catalog.pg_roles AS r WHERE r.rolname OPERATOR(pg_catalog.=) SESSION_USER) THEN 's' ELSE 'v' END,` +
	` s.name::pg_catalog.text, ` + hexOf + `s.setting` + hexEnd + ` FROM pg_catalog.pg_settings AS s` +
	` WHERE s.source OPERATOR(pg_catalog.=) 'session' OR pg_catalog.strpos(s.name, '.') OPERATOR(pg_catalog.>) 0`

// sourcesBefore and sourcesBehind stand around names of functions. The query reads their sources, and those of the functions that they
// call, for undeclared settings, which pg_settings lacks: each name with a dot is tried. A set_config for the session with a computed
// name pins. OFFSET 0 keeps the planner on the index of names.
const (
	sourcesBefore = `(WITH RECURSIVE f(source) AS (SELECT ` + sourceOf + `ARRAY[`
	sourcesBehind = `]::pg_catalog.name[]) UNION SELECT g.* FROM f, LATERAL (SELECT ` + sourceOf +
		`ARRAY(SELECT pg_catalog.unnest(ARRAY[m[1], pg_catalog.lower(m[1])])::pg_catalog.name` +
		` FROM pg_catalog.regexp_matches(f.source, '([[:alnum:]_]+)"?[[:space:]]*[(]', 'g') AS m)) OFFSET 0) AS g)` +
		` SELECT 's', m[1], ` + hexOf + `pg_catalog.current_setting(m[1], true)` + hexEnd +
		` FROM f, pg_catalog.regexp_matches(f.source, '[[:alpha:]_][[:alnum:]_]*[.][[:alpha:]_][[:alnum:]_.]*', 'g') AS m` +
		` WHERE pg_catalog.current_setting(m[1], true) OPERATOR(pg_catalog.<>) ''` +
		` UNION ALL SELECT 'p', '5', NULL FROM f WHERE f.source OPERATOR(pg_catalog.~*)` +
		` 'set_config *[(](?![[:space:]]*''+[[:alnum:]_.]+''+(::text)? *,)[^;]*,[[:space:]]*false[[:space:]]*[)]')`
	sourceOf = `CASE WHEN p.prosrc OPERATOR(pg_catalog.=) '' THEN pg_catalog.pg_get_functiondef(p.oid) ELSE p.prosrc END` +
		` FROM pg_catalog.pg_proc AS p WHERE p.pronamespace OPERATOR(pg_catalog.<>) 11 AND p.proname OPERATOR(pg_catalog.=) ANY (`
)

// ThingsQuery has a row for each kind of thing that pins: the number of its bit. One more row counts the shared statements,
// and one is there if the connection has a schema for temporary objects.
const ThingsQuery = `SELECT 'p', '0', NULL WHERE EXISTS (SELECT FROM pg_catalog.pg_depend AS d` +
	` WHERE d.refclassid OPERATOR(pg_catalog.=) 2615 AND d.refobjid OPERATOR(pg_catalog.=) pg_catalog.pg_my_temp_schema())` +
	` UNION ALL SELECT 'p', '1', NULL WHERE EXISTS (SELECT FROM pg_catalog.pg_locks AS l` +
	` WHERE l.locktype OPERATOR(pg_catalog.=) 'advisory' AND l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid())` +
	` UNION ALL SELECT 'p', '2', NULL WHERE EXISTS (SELECT FROM pg_catalog.pg_cursors AS c WHERE c.is_holdable)` +
	` UNION ALL SELECT 'p', '3', NULL WHERE EXISTS (SELECT FROM pg_catalog.pg_prepared_statements AS s WHERE s.from_sql)` +
	` UNION ALL SELECT 'p', '4', NULL WHERE EXISTS (SELECT FROM pg_catalog.pg_listening_channels())` +
	` UNION ALL SELECT 't', NULL, NULL WHERE pg_catalog.pg_my_temp_schema() OPERATOR(pg_catalog.<>) 0` +
	` UNION ALL SELECT 'n', pg_catalog.count(*)::pg_catalog.text, NULL FROM pg_catalog.pg_prepared_statements AS s` +
	` WHERE NOT s.from_sql AND pg_catalog.starts_with(s.name, '` + sqltext.SharedPrefix + `') AND s.name OPERATOR(pg_catalog.<>) '` + ThingsName + `'`

// ThingsName is the name under which ThingsQuery is prepared.
const ThingsName = sqltext.SharedPrefix + "the_question"

// declared reports whether pg_settings is sure to have a setting, if it exists.
func declared(name string) bool { return !strings.Contains(name, ".") }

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
	pins              Pins
	shared            int
	counted           bool
	// TemporarySchema: the connection has had temporary objects.
	TemporarySchema bool
}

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
	case string(kind) == "d":
		a.unset = append(a.unset, setting)
	case string(kind) == "n":
		a.shared, _ = strconv.Atoi(setting) // 0 is the safe side
		a.counted = true
	case value == nil, setting == "transaction_isolation", setting == "transaction_read_only", setting == "transaction_deferrable":
	case setting == "temp_buffers": // cannot be changed any more where temporary tables were used
		a.pins |= Fixed
	default:
		plain, err := hex.DecodeString(string(value))
		if err != nil {
			a.pins |= Fixed
		}
		if string(kind) == "v" {
			a.privileged = append(a.privileged, setting)
		}
		a.settings = append(a.settings, Setting{setting, string(plain)})
	}
}

// After is what a client has that had kept before.
func (c *Changes) After(kept Kept, q Question, a *Answer, tracked func(name string) bool) Kept {
	var list []Setting
	if !q.settings {
		list = slices.DeleteFunc(kept.Settings.List(), func(x Setting) bool { return slices.Contains(c.names, x.Name) || slices.Contains(c.suspects, x.Name) })
	}
	// No role is the usual state of a login. It goes along only where the client has asked for it.
	was, _ := kept.Settings.Value(role)
	roleless := was == "none" || slices.Contains(c.names, role) || slices.Contains(c.suspects, role)
	pins := kept.Pins & Fixed
	if !q.Things {
		pins = kept.Pins &^ Unknown
	}
	for _, x := range a.settings {
		_, had := kept.Settings.Value(x.Name)
		switch {
		case tracked(x.Name), x == Setting{role, "none"} && !roleless, slices.Contains(a.unset, x.Name):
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
	}
	if c.May(sqltext.Sticks) || size > maxCarried {
		pins |= Fixed
	}
	return Kept{Settings: MakeSettings(list), Pins: pins | a.pins}
}

// ResetSettings is the SQL that removes all settings of a session, those with unknown names included.
const ResetSettings = "RESET ROLE;RESET ALL"

// DiscardNumbers is the SQL that makes a session forget what currval and lastval return.
const DiscardNumbers = "DISCARD SEQUENCES"

// Reset is the SQL that removes all that any client may have left on a server connection, but for SQL's prepared statements and
// what Sticks. Unlike DISCARD ALL it leaves the statements that clients share.
const Reset = "CLOSE ALL;SET SESSION AUTHORIZATION DEFAULT;RESET ROLE;RESET ALL;UNLISTEN *;SELECT pg_catalog.pg_advisory_unlock_all();" +
	"DISCARD TEMP;" + DiscardNumbers

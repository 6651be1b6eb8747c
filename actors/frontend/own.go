package frontend

import (
	"encoding/binary"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/actors/lane/pool"
	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/seldom"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// own is what PostgreSQL keeps for a session. In transaction and statement mode that belongs
// to the client: while statements are sent, runs notes those that may leave something; when the transaction is over, the
// server is asked what they have left (uncertain). Settings are given to the client's next backend (carry); for other
// things the client keeps the backend that has them.
type own struct {
	backend.Told                 // of the parameters that servers report
	Settings     state.Settings  // the others
	names        *prepared.Names // its prepared statements: from the first message about one on
	changes      *state.Changes  // what was sent since the server was asked, nil while it was harmless
	// home are the settings of the client's startup packet that its pool's servers do not have by themselves; way is what leads back there.
	home  state.Settings
	way   *way
	hello *greeting // until its first request has a backend

	last uint64 // the backend that it had last
	drew uint32 // through what it drew a number last (sequences.go)

	Pins state.Pins
	// preferring is for how many more leases it wants that backend, which has what another would have to be given.
	preferring uint8
	careful    bool // a prelude has failed for its present request
	session    bool // session mode: the client keeps its backend whatever it does
	failed     bool // the question was not answered: it is asked again after the next transaction
}

func (o *own) kept() state.Kept { return state.Kept{Settings: o.Settings, Pins: o.Pins} }

// stays reports whether the client keeps its backend between transactions.
func (o *own) stays() bool { return o.session || o.Pins != 0 }

// preferringHoldings bounds that wish, so that connections which a pool does not need fall idle.
const preferringHoldings = 128

// preferred is the backend that the client should get if that is idle; 0: any.
func (o *own) preferred() uint64 {
	if o.preferring == 0 {
		return o.names.Preferred()
	}
	o.preferring--
	return o.last
}

// arrive notes that the client has a backend. What was left there is its own only if neither has had another since. A single read on
// a standby (aside) changes nothing of the session, so it does not part the client from a number that it has drawn.
func (o *own) arrive(c *client, b *backend.Backend, aside bool) {
	if b.Client == c.id && o.last == b.ID {
		return
	}
	b.Client, b.Foreign, b.Left = c.id, b.Foreign|b.Left, 0
	if !aside || o.drew == 0 {
		o.last = b.ID
	}
	if w := c.route.Catalog; w != nil && c.mode != Session && w.NumbersAsked.Load() { // also those of tables that the catalog lacks
		b.Foreign |= backend.Numbers
	}
}

// begin notes that the client's first request is about to be sent.
func (o *own) begin(c *client, b *backend.Backend) {
	b.Judged, b.Detour.Params = c.route.Catalog.Outdatings(), o.Params
	if o.careful = false; b.Preceded() == 0 {
		o.Reports = b.Reports
	}
	b.Explained = o.Reports.As(b.Reports, backend.SessionUser)
}

// depart notes the end of the lease.
func (o *own) depart(c *client, b *backend.Backend) {
	if b.Tracker.Idle() && b.Preceded() == 0 && o.Params == b.Params {
		o.Reports = b.Reports
	}
	c.defined(b) // it may have committed
	if !b.Tracker.Idle() && c.mode != Session && c.overtaken(b) {
		b.Soiled = true
	}
}

// runs notes what a statement that is sent may do to the session: by its text, where r may be nil, and by the code that it reaches.
func (o *own) runs(c *client, b *backend.Backend, r *sqltext.Report, reach catalog.Reach) {
	all := sqltext.Report{Does: doings(reach.Does)}
	if r != nil {
		all.Does, all.Names = all.Does|r.Does&^sqltext.Calls, r.Names
		if reach.Does&catalog.Opaque != 0 {
			all.Functions = r.Functions
		}
	}
	if o.Pins&state.Temporary != 0 && all.Does&(sqltext.Frees|sqltext.ResetsAll) != 0 { // the catalog knows nothing of their code
		all.Does |= sqltext.Hidden
	}
	if all.Does&(sqltext.Reinterprets|sqltext.Resets|sqltext.ResetsAll) != 0 {
		b.Statements.Reinterprets()
	}
	if all.Does&sqltext.Hidden != 0 || reach.Does&(catalog.Sets|catalog.SetsLocal|catalog.Keeps|catalog.Defines|catalog.MayDefine) != 0 {
		b.Statements.Hides()
	}
	if all.Does&(sqltext.Hidden|sqltext.Keeps) != 0 {
		b.Left |= backend.Unlisted | backend.Numbers
	}
	if reach.Does&catalog.Replaceable != 0 {
		b.Left |= backend.Unlisted
	}
	if all.Does&(sqltext.Resets|sqltext.ResetsAll) != 0 && b.Login().Triggered.Fragile {
		b.Left |= backend.Unlisted
	}
	b.Unlistens = b.Unlistens || unlistens(r, reach)
	if reach.Does&catalog.Draws != 0 {
		b.Left |= backend.Numbers
	}
	if reach.Does&catalog.Folds != 0 {
		b.Left |= backend.Plans
	}
	c.defines(b, reach.Does)
	if all.Does&^(sqltext.Reinterprets|sqltext.Sequences) == 0 { // SET LOCAL, ALTER
		return
	}
	c.stats.Examined++
	b.Detour.Changes = true
	if o.changes == nil {
		o.changes = new(state.Changes)
	}
	tracked := c.deps.Names.Reported(b.Params)
	o.changes.Add(&all, tracked)
	o.changes.Suspect(reach.Settings, tracked)
}

// hidden is the report on what runs without a text to read.
var hidden = sqltext.Report{Does: sqltext.Hidden | sqltext.Keeps}

// called are the facts of a FunctionCall.
func called(body []byte) sqltext.Facts {
	if len(body) >= 4 && largeObjects[binary.BigEndian.Uint32(body)] {
		return sqltext.Facts{}
	}
	return sqltext.Facts{Session: sqltext.Unread().Session}
}

// largeObjects are the functions that drivers call by FunctionCall: lo_open, lo_close, loread and so on.
var largeObjects = map[uint32]bool{715: true, 764: true, 767: true, 952: true, 953: true, 954: true, 955: true, 956: true, 957: true,
	958: true, 964: true, 1004: true, 3170: true, 3171: true, 3172: true}

// uncertain reports whether a backend must be asked about what its transaction has left in the session.
func (o *own) uncertain(c *client, b *backend.Backend) bool {
	if c.overtaken(b) {
		o.runs(c, b, nil, knowledge{Catalog: c.route.watch(b).Last()}.unknown())
	}
	if b.Reports != b.Explained {
		o.explain(b)
	}
	if o.changes == nil || o.failed {
		return false
	}
	q := o.changes.Question(o.kept(), b.Undone)
	if q.SQL == "" && !q.Things {
		o.learn(b, c.deps.Names, &state.Answer{})
		return false
	}
	return true
}

// questionFor returns the messages of the question. Its costly part is prepared once for each connection.
func (o *own) questionFor(b *backend.Backend) (out []byte) {
	q := o.changes.Asked
	if !q.Things {
		return wire.AppendQuery(nil, ownsql.ReadCommitted+";"+q.SQL)
	}
	// The limits are lifted only after q.SQL, which would take our values for the client's.
	for _, sql := range [...]string{ownsql.ReadCommitted, q.SQL, ownsql.LimitsInBatch} {
		if sql != "" {
			out = appendMessages(out, &pgproto3.Parse{Query: sql}, &pgproto3.Bind{}, &pgproto3.Execute{})
		}
	}
	const name = state.ThingsName
	if !b.Statements.HasQuestion {
		out = appendMessages(out, &pgproto3.Close{ObjectType: wire.ObjectStatement, Name: name}, &pgproto3.Parse{Name: name, Query: state.ThingsQuery})
	}
	return appendMessages(out, &pgproto3.Bind{PreparedStatement: name}, &pgproto3.Execute{}, &pgproto3.Sync{})
}

// explain accounts for parameters that the server has reported with other values than the transaction began with.
func (o *own) explain(b *backend.Backend) {
	was := b.Explained
	switch b.Explained = b.Reports; {
	case was.As(b.Reports, backend.SessionUser) != was:
		o.Pins |= state.Fixed
	case o.changes != nil:
	case was.As(b.Reports, backend.ReadOnly) == b.Reports: // as a rule the server is being demoted, and a question would cost the client its session
		b.Foreign |= backend.Unlisted
	default:
		b.Left |= backend.Unlisted
		o.changes = new(state.Changes)
		o.changes.Add(&hidden, nil)
	}
}

// inspected reads the answers to the question.
func (o *own) inspected(b *backend.Backend, names backend.Names, answers []byte) {
	if e, c := firstError(answers), &b.Statements; e != nil {
		// A function has dropped it, and it is asked again at once; or a time limit of the client's own has hit it, for example.
		if o.failed = !c.HasQuestion || e.Code != pgerr.InvalidStatementName; o.failed {
			o.Pins |= state.Unknown
		}
		c.HasQuestion = false
		return
	}
	b.Statements.HasQuestion = b.Statements.HasQuestion || o.changes.Asked.Things
	var a state.Answer
	for m := range wire.Messages(answers) {
		if m.Type != wire.MsgDataRow {
			continue
		}
		if row, ok := wire.Columns(m.Body, 3); ok {
			a.Row(row[0], row[1], row[2])
		}
	}
	o.learn(b, names, &a)
}

// answered notes what a chunk of the server's answers says about the session.
func (o *own) answered(b *backend.Backend, seen backend.Seen) {
	if seen.Cleared && o.names != nil {
		o.names.Cleared()
	}
	if o.changes != nil {
		o.changes.Answered(seen.Set, b.Tracker.AtRest())
	}
	if seen.Params {
		o.Params, b.Journal.Reported = b.Params, true
	}
}

// holdsBack reports whether a message that has stalled still waits for answers. It goes on as well when nothing can be known, or when the
// server reads copy data.
func (o *own) holdsBack(b *backend.Backend) bool {
	if w := o.way; w != nil && (w.asks || w.waits && owes(b)) {
		return true
	}
	n, c := o.names, &b.Statements
	return n != nil && !b.Tracker.Pinned() && !b.Tracker.CopyingIn() && (c.Asked() || n.Unsure(c) || n.UnnamedUnsure(c))
}

// statements are the client's prepared statements.
func (o *own) statements(p *place) *prepared.Names {
	if o.names == nil {
		o.names = prepared.NewNames(&p.sessions.statements)
	}
	return o.names
}

func (o *own) learn(b *backend.Backend, names backend.Names, a *state.Answer) {
	reported := names.Reported(b.Params)
	kept := o.changes.After(o.kept(), o.changes.Asked, a, reported)
	// PostgreSQL notices only the first temporary object of a connection, which may have been another client's.
	temporary := kept.Pins&state.Temporary != 0 && (o.Pins&state.Temporary == 0 || o.changes.May(sqltext.Leaves))
	o.Settings, o.Pins = kept.Settings, kept.Pins
	if temporary || a.Lacks(b.Statements.Len()) {
		b.Statements.Distrust()
	}
	b.Statements.TemporarySchema = b.Statements.TemporarySchema || a.TemporarySchema
	b.Statements.Committed(!b.Undone)
	o.changes = nil
	b.Settings, b.Undone = o.Settings, false
	o.Settings = o.Settings.Beside(o.home, reported) // a function may have reset them
}

// pinning is what a text shows that keeps the client on its backend.
const pinning = sqltext.Leaves | sqltext.Sticks

// pinLog says in the log that clients keep backends, once a minute.
type pinLog struct{ line seldom.Line }

func (l *pinLog) report(c *client, pins state.Pins) {
	if count, due := l.line.Due(c.loop.Now()); due {
		c.about(c.deps.Log.Info()).Str("reason", pins.String()).Int("clients", count).Msg("clients keep their server connections between transactions")
	}
}

// searchPath is what the names in a statement's text are looked up by, as far as it is known.
func (o *own) searchPath(names backend.Names) string {
	path, role := o.pathAndRole(names)
	return path + "\x00" + role
}

func (o *own) pathAndRole(names backend.Names) (path, role string) {
	path, ok := o.Settings.Value("search_path")
	if !ok {
		path = names.Value(o.Params, "search_path")
	}
	role, _ = o.Settings.Value("role") // "$user"
	return path, role
}

// leave returns the condition of a backend whose client leaves: it is brought to rest, and reset if the client has more there than its
// Settings say. In session mode it always is.
func (o *own) leave(b *backend.Backend, mode Mode) pool.Condition {
	switch {
	case o.Pins&state.Fixed != 0 || o.changes.May(sqltext.Sticks):
		return pool.Broken
	case !o.session && (o.changes != nil || o.Pins != 0), mode != Session && b.Reports != b.Explained:
		b.Soiled = true
		if o.Pins&state.Statements != 0 || o.changes.May(sqltext.Hidden|sqltext.Keeps) {
			b.Statements.MayHaveSQLNames()
		}
	case !o.session && !b.Statements.SQLNames() && !b.Listens && b.Tracker.Idle() && b.AtBoundary() && b.Queued() == 0:
		return pool.Clean
	}
	return pool.Dirty
}

// clientStatements implements replay.Statements.
type clientStatements struct {
	*client
	own *own
}

func (s clientStatements) Text(name []byte) []byte {
	if s.own.names == nil {
		return nil
	}
	return s.own.names.Known(name)
}

func (s clientStatements) Define(name, text []byte) *pgerr.Error {
	return s.own.statements(s.place).Define(name, text, s.own.searchPath(s.deps.Names))
}

func (s clientStatements) Forget(name []byte) {
	if s.own.names != nil {
		s.own.names.Forget(name)
	}
}

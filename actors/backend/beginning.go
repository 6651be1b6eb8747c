package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/catalog"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// Beginning is how a session begins that wishes for nothing. What login triggers have set counts as the first settings of each client, so it
// comes back behind every reset of ours (docs/dev/decisions/0055-surroundings.md).
type Beginning struct {
	Told
	Triggered state.Settings // all that login triggers have set
	Settings  state.Settings // those of them that are not in Params
	Identity  Identity
}

// Triggered is what login triggers have left on a connection.
type Triggered struct {
	Settings state.Settings
	// Fragile: there may be more, which nothing can put back. The connection is closed where another would be reset.
	// A connect_query that changes the session's user sets this too.
	Fragile bool
	// Pins: that is something of which each client needs its own.
	Pins bool
}

// inspection is what inspectLogin finds; see the fields of Login.
type inspection struct {
	origin    catalog.Login
	triggered Triggered
}

// inspectLogin asks a new connection what has decided its beginning, and what login triggers have left.
func inspectLogin(ctx context.Context, c *pgconn.PgConn, t Target) (found inspection, err error) {
	if t.Catalog == nil || isConsole(c) {
		return found, nil
	}
	found.origin, err = readOrigin(ctx, c)
	// A server that hides its catalog may have triggers. One that speaks another SQL, or is older than they are, has none.
	said, refused := errors.AsType[*pgconn.PgError](err)
	hidesCatalog := refused && (said.Code == pgerr.InsufficientPrivilege || !pgerr.Unsupported(said.Code))
	switch {
	case err != nil && (!refused || c.IsClosed()):
		return found, fmt.Errorf("settings of the login: %w", err)
	case hidesCatalog && MajorVersion(c.ParameterStatus("server_version")) >= 17, found.origin.Triggers:
		found.triggered, err = askTriggered(ctx, c, t, found.origin)
		if err != nil {
			return found, fmt.Errorf("check the session state from login triggers: %w", err)
		}
	}
	if t.SamplesFunctions && found.origin.Known() {
		sampleFunctions(ctx, c, t.Catalog)
	}
	return found, nil
}

// isConsole reports whether a connection leads to the console of PgBouncer or Fencepost. That has no catalog, and would take the SET
// of a query for a change of the pooler's settings.
func isConsole(c *pgconn.PgConn) bool {
	version := c.ParameterStatus("server_version")
	return strings.HasSuffix(version, "/bouncer") || strings.Contains(version, "(Fencepost ")
}

// sampleFunctions finds names of custom settings for the statements that run before the catalog is known. It does so once for each database.
func sampleFunctions(ctx context.Context, c *pgconn.PgConn, w *watch.Watch) {
	if w.Sampled.Load() {
		return
	}
	defer w.Sampled.Store(true)
	rows, _ := rowsOf(ctx, c, catalog.SampleQuery) // After an error there are merely fewer names to try.
	for _, row := range slices.Backward(rows) {
		w.Hint(catalog.GuessSettings(row))
	}
}

// MajorVersion reads a server_version; 0 if it makes no sense.
func MajorVersion(version string) (n int) {
	for _, c := range []byte(version) {
		if c < '0' || c > '9' {
			break
		}
		n = 10*n + int(c-'0')
	}
	return n
}

func askTriggered(ctx context.Context, c *pgconn.PgConn, t Target, origin catalog.Login) (Triggered, error) {
	reach := reachOfLogin(ctx, c, t.Catalog) // no server lists undeclared settings: only the code has their names
	untracked := func(string) bool { return false }
	var changes state.Changes
	changes.Add(&sqltext.Report{Does: sqltext.Hidden | sqltext.Keeps}, untracked)
	changes.Suspect(reach.Settings, func(name string) bool { return name == "role" }) // it is asked for anyway, and none is no setting
	changes.Guess(reach.Guesses)
	rows, err := askQuestion(ctx, c, &changes)
	if lacksPrivilege(err) { // Nothing shows what the triggers have left, so the connection serves only one client.
		mayHaveState := origin.Triggers || reach.Does != 0 || len(reach.Settings) > 0
		return Triggered{Pins: mayHaveState, Fragile: mayHaveState}, nil
	}
	var a state.Answer
	for _, row := range rows {
		if len(row) == 3 {
			a.Row(row[0], row[1], row[2])
		}
	}
	kept := changes.After(state.Kept{}, changes.Asked, &a, untracked)
	// Every reset leads back to the startup packet, and connect_query has the last word.
	settings := slices.DeleteFunc(kept.Settings.List(), func(x state.Setting) bool {
		isDefault := t.Params[x.Name] == x.Value && x.Value != "" || x == state.Setting{Name: "role", Value: string(origin.Identity.DefaultRole)}
		return isDefault || t.Connect.names(x.Name)
	})
	if changes.Asked.HiddenLocks && reach.Does&catalog.TakesLocks != 0 {
		kept.Pins |= state.Locks
	}
	left := Triggered{Settings: state.MakeSettings(settings), Pins: kept.Pins&^state.Fixed != 0 || reach.Does&catalog.Sticks != 0}
	left.Fragile = left.Pins || kept.Pins != 0 || reach.Does&(catalog.SetsAny|catalog.SetsComputed|catalog.Opaque) != 0
	return left, err
}

// askQuestion leaves out what the server refuses, as far as it can.
func askQuestion(ctx context.Context, c *pgconn.PgConn, changes *state.Changes) ([][][]byte, error) {
	var access state.Access
	for {
		q := changes.Question(state.Kept{}, state.Circumstances{Access: access})
		sql := ownsql.ReadCommitted + ";" + q.SQL + ";" + ownsql.Limits + state.ThingsQuery(access.Privileges)
		if q.Locks {
			sql += ";" + state.LocksQuery
		}
		rows, err := rowsOf(ctx, c, sql)
		if !lacksPrivilege(err) || !access.Lower(err.Error()) {
			return rows, err
		}
	}
}

func lacksPrivilege(err error) bool {
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	return refused && refusal.Code == pgerr.InsufficientPrivilege
}

// reachOfLogin is what the login triggers can do. A client may be waiting for this connection, so it reads only their own functions,
// and adds what the last catalog knows about the rest.
func reachOfLogin(ctx context.Context, c *pgconn.PgConn, w *watch.Watch) catalog.Reach {
	rows, err := rowsOf(ctx, c, catalog.LoginCodeQuery)
	if err != nil {
		// If not even the triggers are visible, nothing shows that there are any.
		if triggers, _ := rowsOf(ctx, c, ownsql.Prologue+loginTriggerFlag); len(triggers) == 0 {
			return catalog.Reach{}
		}
		return catalog.Reach{Does: catalog.Opaque}
	}
	reach := catalog.ReachOfLoginCode(rows)
	if last := w.Last(); last != nil {
		reach.Add(last.AtLogin())
	}
	return reach
}

// loginTriggerFlag returns a row if the database has login triggers. It needs version 17, and no privilege on pg_event_trigger.
const loginTriggerFlag = ownsql.CatalogOnly + ";SELECT 1 FROM pg_database WHERE datname = current_database() AND dathasloginevt"

// rowsOf returns the rows of all statements in sql.
func rowsOf(ctx context.Context, c *pgconn.PgConn, sql string) (rows [][][]byte, err error) {
	results, err := c.Exec(ctx, sql).ReadAll()
	for _, r := range results {
		rows = append(rows, r.Rows...)
	}
	return rows, err
}

// IsSetByTrigger reports whether login triggers have set a parameter. They run after the startup packet, so they win over it.
func (g Beginning) IsSetByTrigger(name string) bool {
	_, ok := g.Triggered.Value(strings.ToLower(name))
	return ok
}

// Renewed is t with the values of a Beginning, but for those that it keeps.
func (n Names) Renewed(t Told, to Beginning, keeps func(name string) bool) Told {
	renew := func(names Names, was, is Params) Params {
		values := is.Values()
		for i, value := range was.Values() {
			if keeps(names[i]) {
				values[i] = value
			}
		}
		return MakeParams(values)
	}
	return Told{renew(n, t.Params, to.Params), renew(reportNames, t.Reports, to.Reports)}
}

// Outmoded reports whether a look at the catalog has shown that a login would begin in another way than b did.
func (b *Backend) Outmoded(w *watch.Watch) bool {
	c := w.Since(b.opened)
	if c == nil || b.verifiedWith != nil && c.LoginSettings == *b.verifiedWith {
		return false
	}
	if b.login.Origin.Differs(c.LoginSettings) {
		return true
	}
	b.verifiedWith = new(c.LoginSettings)
	return false
}

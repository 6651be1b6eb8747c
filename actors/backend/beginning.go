package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/catalog"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// Beginning is how a session begins that wishes for nothing. What login triggers have set counts as the first settings of each client, so it
// comes back behind every reset of ours (docs/decisions/0055-surroundings.md).
type Beginning struct {
	Told
	Triggered state.Settings // all that login triggers have set
	Settings  state.Settings // those of them that are not in Params
}

// Triggered is what login triggers have left on a connection.
type Triggered struct {
	Settings state.Settings
	// Fragile: there may be more, which nothing can put back. The connection is closed where another would be reset.
	Fragile bool
	// Pins: that is something of which each client needs its own.
	Pins bool
}

// inspection is what inspectLogin finds; see the fields of Login.
type inspection struct {
	origin       catalog.Login
	serializable bool
	triggered    Triggered
}

// inspectLogin asks a new connection what has decided its beginning, and what login triggers have left.
func inspectLogin(ctx context.Context, c *pgconn.PgConn, t Target) (found inspection, err error) {
	if t.Catalog == nil {
		return found, nil
	}
	rows, err := rowsOf(ctx, c, catalog.LoginQuery)
	if len(rows) == 1 {
		found.origin = catalog.ReadLogin(rows[0])
		found.serializable = catalog.DefaultsToSerializable(rows[0])
	}
	// A server that hides its catalog may have triggers. One that speaks another SQL, or is older than they are, has none.
	said, refused := errors.AsType[*pgconn.PgError](err)
	hidesCatalog := refused && (said.Code == pgerr.InsufficientPrivilege || !pgerr.Unsupported(said.Code))
	switch {
	case err != nil && (!refused || c.IsClosed()):
		return found, fmt.Errorf("settings of the login: %w", err)
	case hidesCatalog && MajorVersion(c.ParameterStatus("server_version")) >= 17, found.origin.Triggers:
		found.triggered, err = askTriggered(ctx, c, t)
		if err != nil {
			return found, fmt.Errorf("what login triggers have left: %w", err)
		}
	}
	return found, nil
}

// MajorVersion reads a server_version; 0 if it makes no sense.
func MajorVersion(version string) (n int) {
	_, _ = fmt.Sscanf(version, "%d", &n) // n stays 0
	return n
}

func askTriggered(ctx context.Context, c *pgconn.PgConn, t Target) (Triggered, error) {
	reach := lookAtLogin(ctx, c, t.Catalog).AtLogin() // no server lists undeclared settings: only the code has their names
	untracked := func(string) bool { return false }
	var changes state.Changes
	changes.Add(&sqltext.Report{Does: sqltext.Hidden | sqltext.Keeps}, untracked)
	changes.Suspect(reach.Settings, func(name string) bool { return name == "role" }) // it is asked for anyway, and none is no setting
	q := changes.Question(state.Kept{}, false)
	rows, err := rowsOf(ctx, c, ownsql.ReadCommitted+";"+q.SQL+";"+ownsql.Limits+state.ThingsQuery)
	var a state.Answer
	for _, row := range rows {
		if len(row) == 3 {
			a.Row(row[0], row[1], row[2])
		}
	}
	kept := changes.After(state.Kept{}, q, &a, untracked)
	// Every reset leads back to the startup packet, and connect_query has the last word.
	settings := slices.DeleteFunc(kept.Settings.List(), func(x state.Setting) bool {
		return t.Params[x.Name] == x.Value && x.Value != "" || t.Connect.names(x.Name)
	})
	left := Triggered{Settings: state.MakeSettings(settings), Pins: kept.Pins&^state.Fixed != 0 || reach.Does&catalog.Sticks != 0}
	left.Fragile = left.Pins || kept.Pins != 0 || reach.Does&(catalog.SetsAny|catalog.SetsComputed|catalog.Opaque) != 0
	return left, err
}

// lookAtLogin is the catalog as it is now; nil if it cannot be read.
func lookAtLogin(ctx context.Context, c *pgconn.PgConn, w *watch.Watch) *catalog.Catalog {
	look, sql := catalog.Begin(cmp.Or(w.OfLogins.Load(), w.Last()))
	for sql != "" {
		rows, err := rowsOf(ctx, c, sql)
		if err != nil {
			return nil
		}
		var answers []byte
		for _, row := range rows {
			if answers, err = (&pgproto3.DataRow{Values: row}).Encode(answers); err != nil {
				return nil
			}
		}
		if sql, err = look.Answered(answers); err != nil {
			return nil
		}
	}
	built := look.Build()
	w.OfLogins.Store(built)
	return built
}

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

package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/catalog"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// StateLeftByLoginTriggers is the session state that login triggers have left on a connection.
type StateLeftByLoginTriggers struct {
	Settings state.Settings
	// CannotBeReset says that there may be state beyond Settings, which Fencepost could not restore after a reset. The connection is
	// therefore closed instead of being reset. A connect_query that changes the session's user sets this too.
	CannotBeReset bool
	// PinsClient says that the state cannot be shared between clients, so each client must keep a connection of its own.
	PinsClient bool
}

// loginInspection is the result of inspectLogin. Its fields become Login.Origin and Login.Triggered.
type loginInspection struct {
	catalogInfo  catalog.LoginState
	triggerState StateLeftByLoginTriggers
}

// inspectLogin queries a new connection for the catalog entries that determined its session defaults, and for the state that login triggers
// have left.
func inspectLogin(ctx context.Context, c *pgconn.PgConn, t Target) (found loginInspection, err error) {
	if t.Catalog == nil || isPoolerConsole(c) {
		return found, nil
	}
	found.catalogInfo, err = queryLoginCatalog(ctx, c)
	// A server that hides its catalog may have login triggers. A server with another SQL dialect, or a version older than login triggers,
	// has none.
	said, refused := errors.AsType[*pgconn.PgError](err)
	hidesCatalog := refused && (said.Code == pgerr.InsufficientPrivilege || !pgerr.Unsupported(said.Code))
	switch {
	case err != nil && (!refused || c.IsClosed()):
		return found, fmt.Errorf("settings of the login: %w", err)
	case hidesCatalog && MajorVersion(c.ParameterStatus("server_version")) >= 17, found.catalogInfo.HasLoginTriggers:
		found.triggerState, err = queryLoginTriggerState(ctx, c, t, found.catalogInfo)
		if err != nil {
			return found, fmt.Errorf("check the session state from login triggers: %w", err)
		}
	}
	if t.SamplesFunctions && found.catalogInfo.HasKnownDefaults() {
		sampleCustomSettingNames(ctx, c, t.Catalog)
	}
	return found, nil
}

// isPoolerConsole reports whether a connection leads to the console of PgBouncer or Fencepost. A console has no catalog, and would take a
// SET in an internal query as a change of the pooler's settings.
func isPoolerConsole(c *pgconn.PgConn) bool {
	version := c.ParameterStatus("server_version")
	return strings.HasSuffix(version, "/bouncer") || strings.Contains(version, "(Fencepost ")
}

// sampleCustomSettingNames guesses the names of custom settings from a sample of the database's code. The names are for the statements
// that run before the catalog has been read. The sample is taken once for each database.
func sampleCustomSettingNames(ctx context.Context, c *pgconn.PgConn, w *catalogcache.Watch) {
	if w.FunctionsSampled.Load() {
		return
	}
	defer w.FunctionsSampled.Store(true)
	rows, _ := queryRows(ctx, c, catalog.FunctionSampleQuery) // After an error there are merely fewer names to try.
	for _, row := range slices.Backward(rows) {
		w.AddCustomSettingNames(catalog.GuessSettingNames(row))
	}
}

// MajorVersion returns the number at the start of a server_version, or 0 if there is none.
func MajorVersion(version string) (n int) {
	for _, c := range []byte(version) {
		if c < '0' || c > '9' {
			break
		}
		n = 10*n + int(c-'0')
	}
	return n
}

func queryLoginTriggerState(ctx context.Context, c *pgconn.PgConn, t Target, origin catalog.LoginState) (StateLeftByLoginTriggers, error) {
	// A server does not list custom settings that no extension has defined, so their names must come from the triggers' code.
	effects := loginTriggerSideEffects(ctx, c, t.Catalog)
	untracked := func(string) bool { return false }
	var changes state.PossibleChanges
	changes.AddStatement(&sqltext.SessionReport{Effects: sqltext.RunsUnseenCode | sqltext.MayPinSession}, untracked)
	// The setting role is left out, because the inspection queries it anyway. Its value "none" must not be recorded as a setting.
	changes.SuspectSettings(effects.ChangedSettings, func(name string) bool { return name == "role" })
	changes.AddGuessedSettings(effects.GuessedSettings)
	rows, err := querySessionState(ctx, c, &changes)
	if lacksPrivilege(err) { // The state that the triggers have left cannot be inspected, so the connection serves only one client.
		mayHaveState := origin.HasLoginTriggers || effects.Flags != 0 || len(effects.ChangedSettings) > 0
		return StateLeftByLoginTriggers{PinsClient: mayHaveState, CannotBeReset: mayHaveState}, nil
	}
	var a state.InspectionResult
	for _, row := range rows {
		if len(row) == 3 {
			a.AddRow(row[0], row[1], row[2])
		}
	}
	kept := changes.StateAfterInspection(state.SessionState{}, changes.LastInspection, &a, untracked)
	// Drop the settings that need not be reapplied: every reset restores the startup parameters, and connect_query overrides the triggers.
	settings := slices.DeleteFunc(kept.Settings.List(), func(x state.Setting) bool {
		isDefault := t.Params[x.Name] == x.Value && x.Value != "" || x == state.Setting{Name: "role", Value: string(origin.Identity.DefaultRole)}
		return isDefault || t.Connect.names(x.Name)
	})
	if changes.LastInspection.CannotListLocks && effects.Flags&catalog.MayTakeSessionLock != 0 {
		kept.Pins |= state.PinAdvisoryLocks
	}
	left := StateLeftByLoginTriggers{Settings: state.MakeSettings(settings), PinsClient: kept.Pins&^state.PinUnmovableState != 0 || effects.Flags&catalog.LeavesHiddenState != 0}
	left.CannotBeReset = left.PinsClient || kept.Pins != 0 || effects.Flags&(catalog.SetsAnySetting|catalog.SetsComputedName|catalog.RunsOpaqueCode) != 0
	return left, err
}

// querySessionState runs the inspection query for changes, and returns its rows. After a permission error it retries without the refused
// part, as far as that is possible.
func querySessionState(ctx context.Context, c *pgconn.PgConn, changes *state.PossibleChanges) ([][][]byte, error) {
	var access state.InspectionRestrictions
	for {
		q := changes.BuildInspection(state.SessionState{}, state.InspectionConditions{InspectionRestrictions: access})
		sql := ownsql.SetReadCommitted + ";" + q.SettingsSQL + ";" + ownsql.DisableTimeouts + state.SessionObjectsQuery(access.Catalogs)
		if q.ChecksAdvisoryLocks {
			sql += ";" + state.AdvisoryLocksQuery
		}
		rows, err := queryRows(ctx, c, sql)
		mayRetry := lacksPrivilege(err) && (access.SkipDeniedGuess(q, err.Error()) || access.RestrictAfterDenial(err.Error()))
		if !mayRetry {
			return rows, err
		}
	}
}

func lacksPrivilege(err error) bool {
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	return refused && refusal.Code == pgerr.InsufficientPrivilege
}

// loginTriggerSideEffects returns the possible side effects of the login triggers. A client may be waiting for this connection, so it reads
// only the triggers' own functions. It takes the remaining effects from the latest cached catalog.
func loginTriggerSideEffects(ctx context.Context, c *pgconn.PgConn, w *catalogcache.Watch) catalog.SideEffects {
	rows, err := queryRows(ctx, c, catalog.LoginTriggerCodeQuery)
	if err != nil {
		// The triggers' code cannot be read. Assume code with unknown effects, but only if the database shows that it has login triggers.
		if triggers, _ := queryRows(ctx, c, ownsql.Prologue+hasLoginTriggersQuery); len(triggers) == 0 {
			return catalog.SideEffects{}
		}
		return catalog.SideEffects{Flags: catalog.RunsOpaqueCode}
	}
	effects := catalog.EffectsOfLoginTriggerCode(rows)
	if last := w.LatestCatalog(); last != nil {
		effects.Merge(last.LoginTriggerEffects())
	}
	return effects
}

// hasLoginTriggersQuery returns a row if the database has login triggers. It needs version 17, and no privilege on pg_event_trigger.
const hasLoginTriggersQuery = ownsql.SetSafeSearchPath + ";SELECT 1 FROM pg_database WHERE datname = current_database() AND dathasloginevt"

// queryRows returns the rows of all statements in sql.
func queryRows(ctx context.Context, c *pgconn.PgConn, sql string) (rows [][][]byte, err error) {
	results, err := c.Exec(ctx, sql).ReadAll()
	for _, r := range results {
		rows = append(rows, r.Rows...)
	}
	return rows, err
}

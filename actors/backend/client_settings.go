package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
)

// errSettingsNotPassedOn ends a login through a proxy that has accepted the client's settings, although a reset would not restore them.
var errSettingsNotPassedOn = errors.New("the server has not received the startup parameters")

// dialWithClientSettings logs in with t.ClientSettings in the startup packet, so that a RESET restores them. PgBouncer refuses a startup
// parameter as a protocol violation, ignores it, or turns it into a SET. The login is then repeated without the settings, and
// Login.ClientSettings stays zero.
func dialWithClientSettings(ctx context.Context, t Target) (*Login, error) {
	if t.ClientSettings == (state.Settings{}) {
		return dialHost(ctx, t)
	}
	with := t
	with.Params = addClientSettings(t.Params, t.ClientSettings)
	login, err := dialHost(ctx, with)
	refusal, wasRefused := errors.AsType[*pgconn.PgError](err)
	if wasRefused && refusal.Code == pgerr.ProtocolViolated || errors.Is(err, errSettingsNotPassedOn) {
		t.ClientSettings = state.Settings{}
		return dialHost(ctx, t)
	}
	if err == nil {
		login.ClientSettings = t.ClientSettings
	}
	return login, err
}

// checkClientSettings returns errSettingsNotPassedOn unless a reset restores each of the settings. The server compares the values itself,
// because it may spell them differently. It does so only behind a proxy, which shows in the process ID that the login has reported.
func checkClientSettings(ctx context.Context, c *pgconn.PgConn, settings state.Settings) error {
	if settings == (state.Settings{}) {
		return nil
	}
	var sql strings.Builder
	fmt.Fprintf(&sql, "%sSELECT WHERE CASE WHEN pg_catalog.pg_backend_pid() OPERATOR(pg_catalog.=) %d THEN false", ownsql.Prologue, c.PID())
	for name, value := range addClientSettings(nil, settings) {
		sql.WriteString(" WHEN ")
		state.SetConfig(&sql, name, value, true)
		sql.WriteString(" OPERATOR(pg_catalog.<>) pg_catalog.set_config(")
		state.Quote(&sql, name)
		sql.WriteString(", NULL, true) THEN true")
	}
	sql.WriteString(" END")
	rows, err := queryRows(ctx, c, sql.String())
	switch {
	case err != nil && c.IsClosed():
		return fmt.Errorf("check the client's settings: %w", err)
	case len(rows) > 0:
		return errSettingsNotPassedOn
	}
	return nil // A server that refuses the query has accepted the startup packet, and there is nothing else to go by.
}

// addClientSettings returns a copy of params in which the settings replace the parameters of the same name, whatever their case.
func addClientSettings(params map[string]string, settings state.Settings) map[string]string {
	all := map[string]string{}
	for name, value := range params {
		if _, isReplaced := settings.Value(strings.ToLower(name)); !isReplaced {
			all[name] = value
		}
	}
	for x := range settings.All {
		all[x.Name] = x.Value
	}
	if role := settings.Role(); role != "" {
		all["role"] = role.Name()
	}
	return all
}

func (t Target) hasClientsSearchPath() bool {
	_, has := t.ClientSettings.Value("search_path")
	return has
}

// liftClientsRestrictions returns the statements that keep a client's timeouts and transaction defaults from failing connect_query. They
// must begin its transaction.
func liftClientsRestrictions(ctx context.Context, c *pgconn.PgConn, settings state.Settings) string {
	isRestriction := func(x state.Setting) bool {
		return strings.HasSuffix(x.Name, "_timeout") || strings.HasPrefix(x.Name, "default_transaction_")
	}
	if !slices.ContainsFunc(settings.List(), isRestriction) {
		return ""
	}
	sql := ownsql.SetReadCommitted + ";"
	if readOnly, _ := settings.Value("default_transaction_read_only"); readOnly == "on" {
		// A standby would refuse READ WRITE. After an error, connect_query merely stays read-only.
		if isPrimary, _ := queryRows(ctx, c, ownsql.Prologue+"SELECT WHERE NOT pg_catalog.pg_is_in_recovery()"); len(isPrimary) > 0 {
			sql += "SET TRANSACTION READ WRITE;"
		}
	}
	return sql + ownsql.DisableTimeouts
}

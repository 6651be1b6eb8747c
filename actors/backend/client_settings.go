package backend

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/pgerr"
	"fencepost/internal/state"
)

// dialWithClientSettings logs in with t.ClientSettings in the startup packet, so that a RESET restores them. PgBouncer refuses most
// startup parameters as a protocol violation. The login is then repeated without them, and Login.ClientSettings stays zero.
func dialWithClientSettings(ctx context.Context, t Target) (*Login, error) {
	if t.ClientSettings == (state.Settings{}) {
		return dialHost(ctx, t)
	}
	with := t
	with.Params = addClientSettings(t.Params, t.ClientSettings)
	login, err := dialHost(ctx, with)
	if refusal, wasRefused := errors.AsType[*pgconn.PgError](err); wasRefused && refusal.Code == pgerr.ProtocolViolated {
		return dialHost(ctx, t)
	}
	if err == nil {
		login.ClientSettings = t.ClientSettings
	}
	return login, err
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

package main

import (
	"errors"
	"fmt"
	"net"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/pgerr"
)

// adviseOnLogin says what to do after every attempt to log in to the console has failed. lastFailure is nil if the settings offered
// no way to try. origin names where the address and the user came from, because a default settings file may not be the intended one.
func adviseOnLogin(origin string, lastFailure error) error {
	refusal, wasRefused := errors.AsType[*pgconn.PgError](lastFailure)
	if wasRefused && refusal.Code == pgerr.InvalidPassword {
		return fmt.Errorf("cannot log in to the console with %s: the password is missing or wrong. "+
			"Supply it in PGPASSWORD or ~/.pgpass, or use the settings file as the user that runs Fencepost", origin)
	}
	network, isNetworkError := errors.AsType[*net.OpError](lastFailure)
	if !wasRefused && isNetworkError && network.Op == "dial" {
		return fmt.Errorf("cannot reach Fencepost at the address in %s. Start Fencepost, or choose another process with -c or -d", origin)
	}
	return fmt.Errorf("cannot log in to the console with %s; it needs a user from admin_users or stats_users (see --help)", origin)
}

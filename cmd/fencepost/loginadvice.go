package main

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/config"
	"fencepost/internal/pgerr"
)

// explainConsoleLoginFailure returns an error that says what to do after every attempt to log in to the console has failed. origin names
// where the address and the user came from, because a default settings file may not be the intended one.
func explainConsoleLoginFailure(origin string, lastFailure error) error {
	refusal, wasRefused := errors.AsType[*pgconn.PgError](lastFailure)
	switch {
	case !wasRefused:
		return errUnreachable(origin)
	case refusal.Code == pgerr.InvalidPassword:
		return fmt.Errorf("cannot log in to the console with %s: the password is missing or wrong. "+
			"Supply it in PGPASSWORD or ~/.pgpass, or use the settings file as the user that runs Fencepost", origin)
	}
	return errNoConsoleUser(origin)
}

// explainMissingConsoleLogin returns the error for settings that offer no console login to try. It advises a console user only if the
// process is listening, because a user would not help otherwise.
func explainMissingConsoleLogin(cfg *config.Config) error {
	isListening := acceptsConnections("unix", cfg.Fencepost.UnixSocket())
	for _, address := range cfg.Fencepost.ListenAddresses() {
		isListening = isListening || acceptsConnections("tcp", address)
	}
	if isListening {
		return errNoConsoleUser(cfg.Path)
	}
	return errUnreachable(cfg.Path)
}

func acceptsConnections(network, address string) bool {
	conn, err := net.DialTimeout(network, address, 2*time.Second)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

func errUnreachable(origin string) error {
	return fmt.Errorf("cannot reach Fencepost at the address in %s. Start Fencepost, or choose another process with -c or -d", origin)
}

func errNoConsoleUser(origin string) error {
	return fmt.Errorf("cannot log in to the console with %s; it needs a user from admin_users or stats_users (see --help)", origin)
}

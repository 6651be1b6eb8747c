package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/rs/zerolog"

	"fencepost/internal/config"
)

// announceStatusPageLogin says how to log in to the status page of a process that serves a URL. The console user's random password goes to
// a file that only this system user can read, because a log has more readers. The caller calls remove when the process ends.
func announceStatusPageLogin(log zerolog.Logger, cfg *config.Config, password string) (remove func()) {
	f := &cfg.Fencepost
	file, err := os.CreateTemp(f.UnixSocketDir, "fencepost-password-*")
	if err == nil {
		_, err = fmt.Fprintln(file, password)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		log.Warn().Err(err).Msg("nobody can log in to the status page, because its password cannot be saved: make /tmp writable")
		return func() {}
	}
	log.Info().Str("url", statusPageLoginURL(f)).Str("user", f.AdminUsers[0]).Str("password_file", file.Name()).Msg("log in to the status page")
	return func() { _ = os.Remove(file.Name()) } // The password ends with the process, so a file that stays does no harm.
}

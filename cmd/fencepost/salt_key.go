package main

import (
	"errors"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/statefile"
	"fencepost/internal/auth"
	"fencepost/internal/config"
	"fencepost/internal/guard"
)

// saltKeyTimeout keeps a disk that hangs from delaying the start.
const saltKeyTimeout = 2 * time.Second

// keepSaltsStable gives an unknown user the same SCRAM salt after a restart and at every member, as PostgreSQL does. A stored verifier's salt
// never changes, so a salt that does would show that there is no such user.
func keepSaltsStable(cfg *config.Config, log zerolog.Logger) {
	if !cfg.HasStoredVerifiers() {
		return
	}
	key, err := findSaltKey(cfg)
	if err != nil {
		log.Warn().Err(err).Str("hint", statefile.HintForDefaults).
			Msg("no lasting key for salts: after a restart, a client can tell which users do not exist")
		return
	}
	auth.SetSaltKey(key)
}

func findSaltKey(cfg *config.Config) ([]byte, error) {
	if cfg.Fleet != nil {
		return cfg.Fleet.EncryptionKeys()[0], nil
	}
	var key []byte
	loaded := make(chan error, 1)
	guard.Go(func(p *guard.Panic) { loaded <- p }, func() {
		var err error
		key, err = statefile.LoadSaltKey(cfg.Fencepost.Logfile)
		loaded <- err
	})
	select {
	case err := <-loaded:
		return key, err
	case <-time.After(saltKeyTimeout):
		return nil, errors.New("the directory for state files does not answer")
	}
}

package tokens

import (
	"github.com/rs/zerolog"

	"fencepost/internal/auth"
	"fencepost/internal/config"
)

// SourceOf makes what logs in to servers with a password of the settings.
func SourceOf(user string, password config.Secret, log zerolog.Logger) auth.Source {
	if args := password.Command(); args != nil {
		return New(user, args, log)
	}
	return auth.NewSource(user, password.Reveal(), password.Old())
}

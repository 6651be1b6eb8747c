package tokens

import (
	"github.com/rs/zerolog"

	"fencepost/internal/auth"
	"fencepost/internal/config"
)

// NewSourceFromConfig returns the source of a user's server credentials for a password from the settings. The password is either fixed or
// the output of a command.
func NewSourceFromConfig(user string, password config.Secret, log zerolog.Logger) auth.Source {
	if args := password.Command(); args != nil {
		return New(user, args, log)
	}
	return auth.NewSource(user, password.Reveal(), password.Old())
}

package barrier

import (
	"context"

	"fencepost/actors/backend"
)

// LogIn opens a connection to a host as the barrier would, under another application_name. It blocks until ctx ends at most. The caller
// owns the connection.
func (s *Spec) LogIn(ctx context.Context, d backend.Dialer, host, application string) (*backend.Login, error) {
	login, _, err := logIn(ctx, d, s, host, application)
	return login, err
}

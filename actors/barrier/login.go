package barrier

import (
	"context"

	"fencepost/actors/backend"
	"fencepost/internal/side"
)

// OpenSide opens a side connection to a host as the barrier would, under another application_name. It blocks until ctx ends at most. The caller
// owns the connection.
func (s *Spec) OpenSide(ctx context.Context, d backend.Dialer, host, application string) (*side.Conn, error) {
	login, _, err := logIn(ctx, d, s, host, application)
	if err != nil {
		return nil, err
	}
	return login.Side()
}

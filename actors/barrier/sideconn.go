package barrier

import (
	"context"

	"fencepost/actors/backend"
	"fencepost/internal/sideconn"
)

// OpenSideConn opens a side connection to a host with the barrier's logins, under another application_name. It blocks, at most until ctx
// ends. The caller owns the connection.
func (s *RouteWaitAndLoginConfig) OpenSideConn(ctx context.Context, d backend.Dialer, host, application string) (*sideconn.Conn, error) {
	login, _, err := logIn(ctx, d, s, host, application)
	if err != nil {
		return nil, err
	}
	return login.IntoSideConn()
}

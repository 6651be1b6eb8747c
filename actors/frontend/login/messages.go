package login

import (
	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
)

// Event is a message that a login sends to its own session. The session must pass it to Login.HandleEvent.
type Event interface{ isLoginEvent() }

type event struct{}

func (event) isLoginEvent() {}

type (
	// loginTimeout says that client_login_timeout is over.
	loginTimeout struct{ event }
	// evicted says that this login must end to make room, because too many connections are logging in. It is the oldest login from the
	// address that has the most. An IPv6 /64 network counts as one address.
	evicted struct{ event }
	// userLookupResult is the result of a userLookup. secret is what the client must authenticate against, and is nil for an unknown user.
	userLookupResult struct {
		event
		requirements auth.ClientRequirements
		secret       *auth.Secret
		err          *pgerr.Error
	}
	// authStepResult carries the result of a login step that was too slow for the loop.
	authStepResult struct {
		event
		out  []byte
		done bool
		err  error
	}
)

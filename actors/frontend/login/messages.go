package login

import (
	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
)

// Event is a message that a login sends to its own session, which must give it to heard.
type Event interface{ isLoginEvent() }

type event struct{}

func (event) isLoginEvent() {}

type (
	// loginTimeout says that client_login_timeout is over.
	loginTimeout struct{ event }
	// turnedOut says that too many connections are logging in, most of them from this client's address.
	turnedOut struct{ event }
	// identified says who a client may be, where that took more than the settings: the secret to prove, nil for nobody.
	identified struct {
		event
		demand auth.Demand
		secret *auth.Secret
		err    *pgerr.Error
	}
	// authenticated carries the result of a login step that was too slow for the loop.
	authenticated struct {
		event
		out  []byte
		done bool
		err  error
	}
)

package connreserve

import (
	"context"
	"time"
)

const (
	// maxLoginRetries is how often LoginWithRetry repeats a refused login. loginRetryDelay is how long it waits before each retry.
	maxLoginRetries = 5
	loginRetryDelay = 100 * time.Millisecond
)

// LoginWithRetry calls logIn, which performs an internal login that its caller will not repeat later. While the server refuses the login
// because it is full, LoginWithRetry asks the pools for a slot and retries, up to maxLoginRetries times or until ctx ends. It returns the
// result of the last attempt.
func (r *SlotRequests) LoginWithRetry(ctx context.Context, login Login, logIn func() error) error {
	err := logIn()
	limit, isFull := ExceededLimit(login, err)
	if r == nil || !isFull {
		return err
	}
	// Withdraw an unfulfilled request. Fulfilling it after the last attempt would close a connection in vain, and delay the next request.
	defer r.removeWhere(func(c *SlotRequest) bool { return c.Limit == limit && c.fulfilledAt.IsZero() })
	for range maxLoginRetries {
		r.RecordInternalLoginResult(login, err)
		select {
		case <-ctx.Done():
			return err
		case <-time.After(loginRetryDelay):
		}
		err = logIn()
		if !IsTooManyConnections(err) {
			r.RecordInternalLoginResult(login, err)
			break
		}
	}
	return err
}

package room

import (
	"context"
	"time"
)

const (
	// insistTimes is how often Insist repeats a refused login, and insistPause how long it waits before each.
	insistTimes = 5
	insistPause = 100 * time.Millisecond
)

// Insist runs a login of our own that is of use only now. While a full server refuses it, Insist claims a place and repeats it a few times.
// It returns the last result.
func (r *Room) Insist(ctx context.Context, login Login, logIn func() error) error {
	err := logIn()
	limit, isFull := LimitOf(login, err)
	if r == nil || !isFull {
		return err
	}
	// A claim that is met after the last attempt would close a connection in vain, and put off the next claim.
	defer r.drop(func(c *Claim) bool { return c.Limit == limit && c.met.IsZero() })
	for range insistTimes {
		r.Note(login, err)
		select {
		case <-ctx.Done():
			return err
		case <-time.After(insistPause):
		}
		err = logIn()
		if !IsRefusal(err) {
			r.Note(login, err)
			break
		}
	}
	return err
}

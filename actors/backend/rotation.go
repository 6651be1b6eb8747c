package backend

import (
	"context"
	"errors"
	"sync"
	"time"

	"fencepost/internal/pgerr"
	"fencepost/internal/sideconn"
)

// banTime is how long the other hosts of a Rotation go before one that failed.
const banTime = 15 * time.Second

// Rotation chooses among hosts that are all alike (role any) for each new connection. Safe for any goroutine.
type Rotation struct {
	hosts  []string
	sticky bool

	mu     sync.Mutex // guards the fields below; no connection is made while it is held
	next   int
	banned []time.Time // until when, by host
}

// NewRotation takes hosts in turn, or with sticky the same one until it fails.
func NewRotation(hosts []string, sticky bool) *Rotation {
	return &Rotation{hosts: hosts, sticky: sticky, banned: make([]time.Time, len(hosts))}
}

// pick returns the next host without a ban, or else the one whose ban ends first.
func (r *Rotation) pick(now time.Time) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	best := r.next
	for n := 1; n < len(r.hosts) && r.banned[best].After(now); n++ {
		if i := (r.next + n) % len(r.hosts); r.banned[i].Before(r.banned[best]) {
			best = i
		}
	}
	r.next = best
	if !r.sticky {
		r.next = (best + 1) % len(r.hosts)
	}
	return best
}

// dial tries hosts until one accepts, or ctx ends. A denied login ends it, too, and bans no host: any client can bring that about.
func (r *Rotation) dial(ctx context.Context, t Target, d Dialer) (l *Login, err error) {
	t.Hosts = nil
	var failures error
	for range r.hosts {
		i := r.pick(time.Now())
		t.Host = r.hosts[i]
		t.Name, _, _ = sideconn.SplitHostPort(t.Host) // Dial reports the error
		if l, err = d.Dial(ctx, t); err == nil {
			l.Host, l.Name, l.Warning = t.Host, t.Name, errors.Join(failures, l.Warning)
			return l, nil
		}
		if e, _ := loginError(err); pgerr.LoginDenied(e.Code) || errors.Is(ctx.Err(), context.Canceled) {
			break
		}
		failures = errors.Join(failures, err)
		r.mu.Lock()
		r.banned[i] = time.Now().Add(banTime)
		r.mu.Unlock()
		if ctx.Err() != nil {
			break
		}
	}
	return nil, err
}

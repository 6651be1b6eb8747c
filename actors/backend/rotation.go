package backend

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"fencepost/internal/pgerr"
	"fencepost/internal/sideconn"
)

// banTime is how long the other hosts of a Rotation go before one that failed.
const banTime = 15 * time.Second

// Rotation chooses among hosts that are all alike (role any) for each new connection. It skips an old primary. Safe for any goroutine.
type Rotation struct {
	hosts  []string
	sticky bool
	old    *oldPrimaries

	mu     sync.Mutex // guards the fields below; no connection is made while it is held
	next   int
	banned []time.Time // until when, by host
}

// NewRotation takes hosts in turn, or with sticky the same one until it fails.
func NewRotation(hosts []string, sticky bool) *Rotation {
	return &Rotation{hosts: hosts, sticky: sticky, old: newOldPrimaries(hosts), banned: make([]time.Time, len(hosts))}
}

// IsOldPrimary reports whether host is out of recovery while another host of its cluster shows a higher timeline. It takes no lock.
func (r *Rotation) IsOldPrimary(host string) bool { return r.old.successorOf(host) != "" }

// LookForSuccessor keeps the answer of IsOldPrimary current for a host that is in use. Call it about every second. It may log in to the
// other hosts as t does, and does not block.
func (r *Rotation) LookForSuccessor(host string, t Target) {
	r.old.startChecks(time.Now(), host, t, ServerDialer{})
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
	var failures error
	for range r.hosts {
		i := r.pick(time.Now())
		t = t.atRotationHost(r.hosts[i])
		if l, err = r.dialUnlessOld(ctx, i, t, d); err == nil {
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

// dialUnlessOld logs in to host i. It fails if that host proves to be an old primary.
func (r *Rotation) dialUnlessOld(ctx context.Context, i int, t Target, d Dialer) (*Login, error) {
	l, err := d.Dial(ctx, t)
	if !errors.Is(ctx.Err(), context.Canceled) {
		r.old.record(time.Now(), i, l, err)
	}
	if err != nil {
		return nil, err
	}
	awaitChecks(ctx, r.old.startChecks(time.Now(), t.Host, t, d))
	if successor := r.old.successorOf(t.Host); successor != "" {
		l.terminate()
		return nil, fmt.Errorf("%s is an old primary: %s has a higher timeline", t.Host, successor)
	}
	return l, nil
}

// atRotationHost returns the target for a login to one host of a Rotation.
func (t Target) atRotationHost(host string) Target {
	t.Hosts = nil
	t.Host = host
	t.Name, _, _ = sideconn.SplitHostPort(host) // Dial reports the error
	replication := t.Params["replication"]
	t.triesIdentity = replication == "" || replication == "database" // A physical replication connection runs no SQL.
	return t
}

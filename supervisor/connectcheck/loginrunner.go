package connectcheck

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"fencepost/internal/config"
	"fencepost/internal/dns"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
)

// maxConcurrentLogins limits the logins that run at once, so that the check does not fill a server.
const maxConcurrentLogins = 8

// loginRunner makes the logins of each user one after another, and stops at that user's first refused login (shouldAttempt has one
// exception). The reason is that a directory service or an extension may lock an account after a few failures.
type loginRunner struct {
	mu            sync.Mutex               // guards the maps; no login runs while it is held
	refusedByUser map[string]*loginAttempt // by user
	// hostErrors has the error of each host that is down or does not answer, so that it costs one timeout and one warning.
	hostErrors map[string]error
}

// newLoginRunner returns a runner that knows which hosts cannot be reached. It connects to all hosts concurrently, so that the timeouts of
// unreachable hosts do not add up.
func newLoginRunner(ctx context.Context, cfg *config.Config) *loginRunner {
	r := &loginRunner{refusedByUser: map[string]*loginAttempt{}, hostErrors: map[string]error{}}
	var all guard.Group
	for _, s := range cfg.Shards {
		for _, h := range s.Hosts {
			all.Go(func() { r.checkReachable(ctx, h, cfg.Fencepost.ServerConnectTimeout) })
		}
	}
	all.Wait()
	return r
}

func (r *loginRunner) checkReachable(ctx context.Context, h config.Host, timeout time.Duration) {
	if network, _ := h.DialAddress(); network == "unix" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := dialHost(ctx, h)
	if err == nil {
		conn.Close()
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hostErrors[h.Addr] = err
}

// dialHost opens a TCP connection to the first address of a host that answers.
func dialHost(ctx context.Context, h config.Host) (net.Conn, error) {
	network, address := h.DialAddress()
	connector := dns.Connector[net.Conn]{
		Open: func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		},
		Close:        func(c net.Conn) { c.Close() },
		IsFatalError: func(error) bool { return false },
	}
	host, port, _ := net.SplitHostPort(address) // The settings have been checked.
	return connector.Connect(ctx, dns.DefaultCache, host, port)
}

// run blocks until each attempt has been made or skipped. Among a user's attempts, those that are likely to be refused come last.
func (r *loginRunner) run(ctx context.Context, attempts []*loginAttempt) {
	byUser := map[string][]*loginAttempt{}
	for _, v := range attempts {
		byUser[v.target.User] = append(byUser[v.target.User], v)
	}
	places := make(chan struct{}, maxConcurrentLogins)
	var all guard.Group
	for _, own := range byUser {
		slices.SortStableFunc(own, func(a, b *loginAttempt) int { return cmp.Compare(a.refusalRisk(), b.refusalRisk()) })
		all.Go(func() {
			places <- struct{}{}
			defer func() { <-places }()
			for _, v := range own {
				if r.shouldAttempt(v) {
					v.run(ctx)
					r.recordFailure(v)
				}
			}
		})
	}
	all.Wait()
}

// refusalRisk ranks the attempt by how likely the server is to refuse it. A higher value means more likely.
func (v *loginAttempt) refusalRisk() int {
	switch {
	case v.expectedRefusal != "":
		return 3
	case v.mayBeUnused, v.isConsoleUserGuess:
		return 2
	case v.isOptional && v.target.Database != v.target.User:
		return 1
	}
	return 0
}

// shouldAttempt reports whether to make the login. If not, it records the reason in v.
func (r *loginRunner) shouldAttempt(v *loginAttempt) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	earlier := r.refusedByUser[v.target.User]
	isRequired := !v.isOptional && !v.isConsoleUserGuess
	switch {
	case v.err != nil:
	case r.hostErrors[v.host] != nil:
		v.fail(r.hostErrors[v.host])
	case earlier == nil, earlier.isConsoleUserGuess && isRequired:
		// The refusal of a console user's guessed login does not decide the exit status, so a required login is still made.
		return true
	default:
		v.skipReason = "each user gets only one refused login, so that no account is locked"
	}
	return false
}

func (r *loginRunner) recordFailure(v *loginAttempt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case errors.Is(v.err, errNoAnswer), v.refusal != nil && v.refusal.Code == pgerr.CannotConnectNow:
		r.hostErrors[v.host] = v.err
	case v.refusal != nil:
		r.refusedByUser[v.target.User] = v
	}
}

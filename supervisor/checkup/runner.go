package checkup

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

// maxConnections bounds the logins that run at once, so that a checkup does not fill a server.
const maxConnections = 8

// runner makes the logins of each user one after another, and stops at the first that is refused. A directory or an extension may
// lock an account after a few.
type runner struct {
	mu      sync.Mutex        // guards the maps; no login runs while it is held
	refused map[string]*visit // by user
	// unusable has the error of each host that is down or does not answer, so that it costs one timeout and one warning.
	unusable map[string]error
}

// newRunner connects to all hosts at once. Otherwise the timeouts of those that cannot be reached would add up.
func newRunner(ctx context.Context, cfg *config.Config) *runner {
	r := &runner{refused: map[string]*visit{}, unusable: map[string]error{}}
	var all guard.Group
	for _, s := range cfg.Shards {
		for _, h := range s.Hosts {
			all.Go(func() { r.reach(ctx, h, cfg.Fencepost.ServerConnectTimeout) })
		}
	}
	all.Wait()
	return r
}

func (r *runner) reach(ctx context.Context, h config.Host, timeout time.Duration) {
	network, address := h.Endpoint()
	if network == "unix" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	connector := dns.Connector[net.Conn]{
		Open: func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		},
		Close:  func(c net.Conn) { c.Close() },
		Denies: func(error) bool { return false },
	}
	host, port, _ := net.SplitHostPort(address) // The settings have been checked.
	conn, err := connector.Connect(ctx, dns.Default, host, port)
	if err == nil {
		conn.Close()
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unusable[h.Addr] = err
}

// run blocks until each visit is made or left out. Those that are likely to be refused come last.
func (r *runner) run(ctx context.Context, visits []*visit) {
	byUser := map[string][]*visit{}
	for _, v := range visits {
		byUser[v.target.User] = append(byUser[v.target.User], v)
	}
	places := make(chan struct{}, maxConnections)
	var all guard.Group
	for _, own := range byUser {
		slices.SortStableFunc(own, func(a, b *visit) int { return cmp.Compare(a.risk(), b.risk()) })
		all.Go(func() {
			places <- struct{}{}
			defer func() { <-places }()
			for _, v := range own {
				if r.admit(v) {
					v.run(ctx)
					r.record(v)
				}
			}
		})
	}
	all.Wait()
}

// risk orders visits by how likely a refusal is.
func (v *visit) risk() int {
	switch {
	case v.obstacle != "":
		return 3
	case v.isTentative, v.isGuess:
		return 2
	case v.isOptional && v.target.Database != v.target.User:
		return 1
	}
	return 0
}

// admit reports whether to make a visit. If not, it notes the reason in the visit.
func (r *runner) admit(v *visit) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	earlier := r.refused[v.target.User]
	isRequired := !v.isOptional && !v.isGuess
	switch {
	case v.err != nil:
	case r.unusable[v.host] != nil:
		v.fail(r.unusable[v.host])
	case earlier == nil, earlier.isGuess && isRequired: // A refused guess has not decided the exit status.
		return true
	default:
		v.untested = "each user gets only one refused login, so that no account is locked"
	}
	return false
}

func (r *runner) record(v *visit) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case errors.Is(v.err, errNoAnswer), v.refusal != nil && v.refusal.Code == pgerr.CannotConnectNow:
		r.unusable[v.host] = v.err
	case v.refusal != nil:
		r.refused[v.target.User] = v
	}
}

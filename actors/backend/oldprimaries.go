package backend

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
)

// This file finds the old primaries among the hosts of a Rotation. Those hosts have no monitor, so it learns their timelines from the
// pools' logins, and from checks. A check is a short login with a pool's credentials. Decision 0134.

const (
	// checkInterval is how often a host is checked while it may be the successor of a primary that is in use.
	checkInterval = 2 * time.Second
	// rareCheckInterval applies instead to a host of another cluster, and to a login that the host has denied.
	rareCheckInterval = time.Minute
	// checkWait is how long after the start of a check a login to a primary still waits for its result.
	checkWait = 3 * time.Second
	// checkWaitAfterFailure applies instead to a host whose last login has failed, so that a dead host does not slow down every login.
	checkWaitAfterFailure = 250 * time.Millisecond
	// restartAllowance is how long the timeline of a host that cannot be reached still counts, so that a restart of the new primary sends
	// no writes to the old one.
	restartAllowance = 5 * time.Second
)

// oldPrimaries knows which hosts are out of recovery while another host of their cluster shows a higher timeline. It is safe for any
// goroutine.
type oldPrimaries struct {
	// successors maps each old primary to a host with a higher timeline. The map is replaced and never changed, because every checkout
	// reads it without the lock.
	successors atomic.Pointer[map[string]string]

	mu    sync.Mutex // guards the elements of hosts; no connection is made while it is held
	hosts []*hostTimeline
}

// hostTimeline holds the results of the logins to one host.
type hostTimeline struct {
	addr             string
	identity         role.Identity // the host's last answer; zero if there was none
	triedAt          time.Time     // when the last login ended; zero if a check is due in any case
	unreachableSince time.Time     // zero unless the last login got no answer
	isGone           bool          // it has been unreachable for restartAllowance
	check            *timelineCheck
	deniedAt         map[checkLogin]time.Time
}

// checkLogin is the user and the database of a check.
type checkLogin struct{ user, database string }

// timelineCheck is a check that is under way.
type timelineCheck struct {
	done      chan struct{} // closed when the result has been recorded
	waitUntil time.Time
}

func newOldPrimaries(addrs []string) *oldPrimaries {
	o := &oldPrimaries{}
	for _, addr := range addrs {
		o.hosts = append(o.hosts, &hostTimeline{addr: addr, deniedAt: map[checkLogin]time.Time{}})
	}
	o.successors.Store(&map[string]string{})
	return o
}

// successorOf returns a host that has a higher timeline than the old primary at addr, or "" if addr is not known as an old primary.
func (o *oldPrimaries) successorOf(addr string) string { return (*o.successors.Load())[addr] }

// isPrimary reports whether the host was out of recovery at its last answer, and has named its cluster and timeline.
func (h *hostTimeline) isPrimary() bool {
	return !h.identity.InRecovery && h.identity.SystemID != 0 && h.identity.Timeline != 0
}

// supersedes reports whether h shows that the other host is an old primary. A standby counts only while it streams. Otherwise it may be
// a server that was promoted by mistake, and then made a standby again without pg_rewind.
func (h *hostTimeline) supersedes(other *hostTimeline) bool {
	isLive := !h.isGone && (!h.identity.InRecovery || h.identity.Receiver != 0)
	isAhead := h.identity.SystemID == other.identity.SystemID && h.identity.Timeline > other.identity.Timeline
	return other.isPrimary() && isLive && isAhead
}

// record notes the outcome of a login to host i. A denied login changes nothing, because any client can bring that about.
func (o *oldPrimaries) record(now time.Time, i int, login *Login, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h := o.hosts[i]
	if err == nil {
		o.recordAnswer(h, login.identity)
	} else if refusal, isRunning := loginError(err); pgerr.LoginDenied(refusal.Code) {
		return
	} else if !isRunning { // A server that is full or starting keeps its timeline.
		h.recordSilence(now)
	}
	h.triedAt = now

	successors := map[string]string{}
	for _, old := range o.hosts {
		for _, next := range o.hosts {
			if next.supersedes(old) {
				successors[old.addr] = next.addr
			}
		}
	}
	o.successors.Store(&successors)
}

// recordAnswer notes a successful login. identity is nil if the login could not find it out. The caller holds o.mu.
func (o *oldPrimaries) recordAnswer(h *hostTimeline, identity *role.Identity) {
	h.unreachableSince = time.Time{}
	if identity == nil {
		return
	}
	if !identity.InRecovery && !identity.Started.Equal(h.identity.Started) {
		// A standby may have been promoted while this server was down, and later than its last check.
		for _, other := range o.hosts {
			other.triedAt = time.Time{}
		}
	}
	h.identity = *identity
	h.isGone = false
}

func (h *hostTimeline) recordSilence(now time.Time) {
	if h.unreachableSince.IsZero() {
		h.unreachableSince = now
	}
	h.isGone = h.isGone || now.Sub(h.unreachableSince) >= restartAllowance
}

// isCheckDue reports whether h should be checked now, to find out whether it has succeeded the other host.
func (h *hostTimeline) isCheckDue(now time.Time, other *hostTimeline) bool {
	interval := checkInterval
	if h.identity.SystemID != 0 && h.identity.SystemID != other.identity.SystemID {
		interval = rareCheckInterval
	}
	return h != other && other.isPrimary() && h.check == nil && now.Sub(h.triedAt) >= interval
}

// startChecks starts the checks that are due for the sake of the host at addr, with the login of t. It returns the checks of the other
// hosts that are under way, or none if the host is no primary. It does not block.
func (o *oldPrimaries) startChecks(now time.Time, addr string, t Target, d Dialer) (underWay []*timelineCheck) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, used := range o.hosts {
		if used.addr != addr || !used.isPrimary() {
			continue
		}
		for i, h := range o.hosts {
			wasDenied := now.Sub(h.deniedAt[checkLogin{t.User, t.Database}]) < rareCheckInterval
			if h.isCheckDue(now, used) && !wasDenied {
				o.startCheck(now, i, t, d)
			}
			if h != used && h.check != nil {
				underWay = append(underWay, h.check)
			}
		}
	}
	return underWay
}

// startCheck checks host i on a goroutine, which ends within t.Timeout. The caller holds o.mu.
func (o *oldPrimaries) startCheck(now time.Time, i int, t Target, d Dialer) {
	h := o.hosts[i]
	wait := checkWait
	if !h.unreachableSince.IsZero() {
		wait = checkWaitAfterFailure
	}
	check := &timelineCheck{done: make(chan struct{}), waitUntil: now.Add(wait)}
	h.check = check

	// The pool's connect_query and startup parameters are left out. So are its Refusals: a password that this host refuses may be right
	// for the others.
	target := Target{Database: t.Database, User: t.User, Source: t.Source, Timeout: t.Timeout, TLS: t.TLS, Tune: t.Tune,
		Params: map[string]string{"application_name": "fencepost timeline check"}}
	guard.Go(guard.LogOnly, func() {
		defer close(check.done)
		defer guard.WithLock(&o.mu, func() { h.check = nil })
		ctx, cancel := context.WithTimeout(context.Background(), target.Timeout)
		defer cancel()
		login, err := d.Dial(ctx, target.atRotationHost(h.addr))
		o.record(time.Now(), i, login, err)
		if err == nil {
			login.terminate()
		} else if refusal, _ := loginError(err); pgerr.LoginDenied(refusal.Code) {
			o.recordDenial(time.Now(), h, checkLogin{target.User, target.Database})
		}
	})
}

func (o *oldPrimaries) recordDenial(now time.Time, h *hostTimeline, login checkLogin) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(h.deniedAt, func(_ checkLogin, at time.Time) bool { return now.Sub(at) >= rareCheckInterval })
	h.deniedAt[login] = now
}

// awaitChecks blocks until the checks are done, their time is over, or ctx ends.
func awaitChecks(ctx context.Context, checks []*timelineCheck) {
	for _, check := range checks {
		select {
		case <-check.done:
		case <-time.After(time.Until(check.waitUntil)):
		case <-ctx.Done():
		}
	}
}

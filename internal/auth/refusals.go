package auth

import (
	"crypto/sha256"
	"sync"
	"time"
)

// Need says whom a login to a server is for. It decides whether a password that the server has refused is sent again, because a
// directory or an extension locks an account after a few wrong passwords.
type Need uint8

const (
	// ForClient sends the password unless the server has refused it since this login began.
	ForClient Need = iota
	// ForMonitor sends it again after a pause that grows.
	ForMonitor
	// Optional sends it again only after a login of that user has succeeded.
	Optional
)

const (
	firstPause   = 2 * time.Second
	longestPause = 5 * time.Minute
	// maxRefusals bounds the memory, since a password_command can print a new password for each attempt.
	maxRefusals = 4096
)

// PauseAfter is how long to wait after a refused password, if the wait before it was last. That is 0 at the first refusal.
func PauseAfter(last time.Duration) time.Duration {
	return min(max(4*last, firstPause), longestPause)
}

// Refusals remembers the passwords that the servers of one shard have refused. All pools of a user share it, because they share the
// account. It is safe for any goroutine. The zero value is ready.
type Refusals struct {
	mu  sync.Mutex // guards the maps and their values; nothing is called while it is held
	all map[offer]*refusal
	// trials are the passwords whose answer is awaited. Each channel is closed when the answer has been noted.
	trials map[offer]chan struct{}
}

// offer is a password as one server gets it. The method counts, because pg_hba.conf can send a user to LDAP for one database only.
type offer struct {
	address, user string
	method        uint32
	digest        [sha256.Size]byte
}

type refusal struct {
	answer error // the server's
	// at is when the pause began, and latest when the server last gave that answer.
	at, latest time.Time
	pause      time.Duration
	// worksElsewhere says that another server has let the user in since. This one may only have been behind in its replay.
	worksElsewhere bool
}

func (r *refusal) isPausing() bool { return time.Since(r.at) < r.pause }

// Forget gives every password another try.
func (r *Refusals) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = nil
}

// join makes the logins of a burst send a password only once before they know the answer. The first one gets a function that it must call
// after it has noted its result. The others wait for that, for patience at most.
func (r *Refusals) join(o offer) (end func()) {
	r.mu.Lock()
	if trial := r.trials[o]; trial != nil {
		r.mu.Unlock()
		select {
		case <-trial:
		case <-time.After(patience):
		}
		return nil
	}
	defer r.mu.Unlock()
	if r.trials == nil {
		r.trials = map[offer]chan struct{}{}
	}
	r.trials[o] = make(chan struct{})
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		close(r.trials[o])
		delete(r.trials, o)
	}
}

// against returns the server's answer if that keeps an attempt from sending a password, and otherwise nil.
func (r *Refusals) against(o offer, a *Attempt) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.all[o]
	if last == nil || a.Need == ForClient && !last.latest.After(a.Began) {
		return nil
	}
	triesAgain := a.Need == ForMonitor || last.worksElsewhere
	if triesAgain && !last.isPausing() {
		return nil
	}
	return last.answer
}

func (r *Refusals) noteRefused(o offer, answer error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil || len(r.all) >= maxRefusals {
		r.all = map[offer]*refusal{}
	}
	switch last := r.all[o]; {
	case last == nil:
		r.all[o] = &refusal{answer: answer, at: time.Now(), pause: PauseAfter(0)}
	case !last.isPausing(): // A burst of logins counts once.
		r.all[o] = &refusal{answer: answer, at: time.Now(), pause: PauseAfter(last.pause)}
	}
	r.all[o].latest = time.Now()
}

// noteAccepted ends the user's refusals at that server, whose count of failures begins anew. If the server has changed its mind about
// the password, the others have probably done so too.
func (r *Refusals) noteAccepted(accepted offer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	wasRefused := r.all[accepted] != nil
	for o, last := range r.all {
		switch {
		case o.user != accepted.user:
		case o.address == accepted.address || wasRefused:
			delete(r.all, o)
		default:
			last.worksElsewhere = true
		}
	}
}

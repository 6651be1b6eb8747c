package auth

import (
	"crypto/sha256"
	"sync"
	"time"

	"fencepost/internal/wire"
)

// Need says whom a login to a server is for. It decides whether a password that the server has refused is sent again, because a
// directory or an extension locks an account after a few wrong passwords.
type Need uint8

const (
	// ForClient always sends the password.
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
	// maxPlaces bounds it too, since clients choose the names of databases.
	maxPlaces = 16384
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
	// latest is the last login at each place.
	latest map[place]lastLogin
	// trials are the passwords whose answer is awaited. Each channel is closed when the answer has been noted.
	trials map[offer]chan struct{}
}

// place is what pg_hba.conf chooses a method by.
type place struct{ address, user, database string }

// lastLogin is what became of an offer. Its method is wire.AuthOk if the server has asked for nothing.
type lastLogin struct {
	offer
	isAccepted bool
}

// offer is a password as one server gets it. The method counts, because pg_hba.conf can send a user to LDAP for one database only.
type offer struct {
	address, user string
	method        uint32
	digest        [sha256.Size]byte
}

type refusal struct {
	answer error     // the server's, or why its prompt got no password
	at     time.Time // when the pause began
	pause  time.Duration
	// worksElsewhere says that the user has logged in since, at another server or with another password. The server may only have been
	// behind in its replay, or in a rotation.
	worksElsewhere bool
}

func (r *refusal) isPausing() bool { return time.Since(r.at) < r.pause }

// Forget gives every password another try.
func (r *Refusals) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = nil
}

// AsksInClearText reports whether the last such login at any server met the prompt that PAM uses. r may be nil.
func (r *Refusals) AsksInClearText(user, database string) bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for p, last := range r.latest {
		if p.user == user && p.database == database && last.method == wire.AuthCleartext {
			return true
		}
	}
	return false
}

func (r *Refusals) rulesOutPAM(p place) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, isKnown := r.latest[p]
	return isKnown && last.method != wire.AuthCleartext
}

// join makes the logins of a burst send a password only once before they know the answer. The first one gets a function that it must call
// after it has noted its result. The others get a channel that is closed then.
func (r *Refusals) join(o offer) (end func(), ended <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if trial := r.trials[o]; trial != nil {
		return nil, trial
	}
	if r.trials == nil {
		r.trials = map[offer]chan struct{}{}
	}
	r.trials[o] = make(chan struct{})
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		close(r.trials[o])
		delete(r.trials, o)
	}, nil
}

// against returns the server's answer if that keeps a login from sending a password, and otherwise nil.
func (r *Refusals) against(p place, o offer, need Need) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.all[o]
	if last == nil || need == ForClient || r.worksAt(p, o) {
		return nil
	}
	triesAgain := need == ForMonitor || last.worksElsewhere
	if triesAgain && !last.isPausing() {
		return nil
	}
	return last.answer
}

// worksAt needs mu. A password can work in one database although another, with a directory of its own, refuses it.
func (r *Refusals) worksAt(p place, o offer) bool { return r.latest[p] == lastLogin{o, true} }

// setLatest needs mu.
func (r *Refusals) setLatest(p place, last lastLogin) {
	if r.latest == nil || len(r.latest) >= maxPlaces {
		r.latest = map[place]lastLogin{}
	}
	r.latest[p] = last
}

func (r *Refusals) noteRefused(p place, o offer, answer error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.worksAt(p, o) { // The password has changed, and probably for all databases.
		for other := range r.latest {
			if r.worksAt(other, o) {
				r.latest[other] = lastLogin{offer: o}
			}
		}
	}
	r.setLatest(p, lastLogin{offer: o})
	if r.all == nil || len(r.all) >= maxRefusals {
		r.all = map[offer]*refusal{}
	}
	switch last := r.all[o]; {
	case last == nil:
		r.all[o] = &refusal{answer: answer, at: time.Now(), pause: PauseAfter(0)}
	case !last.isPausing(): // A burst of logins counts once.
		r.all[o] = &refusal{answer: answer, at: time.Now(), pause: PauseAfter(last.pause)}
	}
}

// noteAccepted eases the user's refusals at that server, whose count of failures begins anew. If the server has changed its mind about
// the password, the others have probably done so too. A database that has taken the password all along shows neither.
func (r *Refusals) noteAccepted(p place, accepted offer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	isNews := !r.worksAt(p, accepted)
	r.setLatest(p, lastLogin{accepted, true})
	wasRefused := r.all[accepted] != nil
	for o, last := range r.all {
		isSameServer := o.address == accepted.address
		switch {
		case o.user != accepted.user:
		case isNews && wasRefused && o.digest == accepted.digest:
			delete(r.all, o)
		case isNews && isSameServer: // Logins with the user's other password may still be under way.
			last.pause = firstPause
			last.worksElsewhere = true
		case !isSameServer:
			last.worksElsewhere = true
		}
	}
}

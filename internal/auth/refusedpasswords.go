package auth

import (
	"crypto/sha256"
	"maps"
	"slices"
	"sync"
	"time"

	"fencepost/internal/wire"
)

// LoginPurpose says whom a login to a server is for. It decides whether a password that the server has refused is sent again, because a
// directory or an extension locks an account after a few wrong passwords.
type LoginPurpose uint8

const (
	// ForClient always sends the password.
	ForClient LoginPurpose = iota
	// ForMonitor sends a refused password again after a backoff that grows.
	ForMonitor
	// OptionalLogin sends a refused password again only after another login of the same user has succeeded, or after a reload has cleared
	// the refusals.
	OptionalLogin
)

const (
	firstBackoff = 2 * time.Second
	maxBackoff   = 5 * time.Minute
	// maxRefusals bounds the memory, since a password_command can print a new password for each attempt.
	maxRefusals = 4096
	// maxLoginTargets bounds the memory of lastLogins, since clients choose the names of databases.
	maxLoginTargets = 16384
)

// NextRefusalBackoff returns how long to wait after a refused password. last is the previous backoff, or 0 at the first refusal.
func NextRefusalBackoff(last time.Duration) time.Duration {
	return min(max(4*last, firstBackoff), maxBackoff)
}

// RefusedPasswords remembers the passwords that the servers of one shard have refused. All pools of a user share it, because they share the
// account. It is safe for concurrent use. The zero value is ready to use.
type RefusedPasswords struct {
	mu      sync.Mutex // guards the maps and their values; nothing is called while it is held
	byOffer map[passwordOffer]*refusal
	// lastLogins has the last login for each combination of server, user and database.
	lastLogins map[loginTarget]lastLogin
	// inFlight has the passwords that await the server's answer. Each channel is closed when the answer has been recorded.
	inFlight map[passwordOffer]chan struct{}
}

// loginTarget is a server, user and database. pg_hba.conf chooses the authentication method by these.
type loginTarget struct{ address, user, database string }

// lastLogin is the password that a login offered, and whether the server accepted it. method is wire.AuthOk if the server asked for no
// password.
type lastLogin struct {
	passwordOffer
	isAccepted bool
}

// passwordOffer identifies a password as it is sent to one server for one user. The authentication method is part of the identity, because
// pg_hba.conf can send a user to LDAP for one database only.
type passwordOffer struct {
	address, user string
	method        uint32
	digest        [sha256.Size]byte
}

type refusal struct {
	serverErr error     // the server's error, or the reason why its prompt got no password
	at        time.Time // when the pause began
	pause     time.Duration
	// worksElsewhere is true if the user has logged in since the refusal, at another server or with another password. The refusing server
	// may only have been lagging in its WAL replay, or in a password rotation.
	worksElsewhere bool
}

func (r *refusal) isBackingOff() bool { return time.Since(r.at) < r.pause }

// Clear forgets all refusals, so that every password is tried again.
func (r *RefusedPasswords) Clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byOffer = nil
}

// SawCleartextPrompt reports whether, at any server, the last login of user to database was asked for a cleartext password. PAM uses that
// prompt. r may be nil.
func (r *RefusedPasswords) SawCleartextPrompt(user, database string) bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for p, last := range r.lastLogins {
		if p.user == user && p.database == database && last.method == wire.AuthCleartext {
			return true
		}
	}
	return false
}

// DatabasesWithRolePassword lists the databases in which every server has last asked user for SCRAM or md5. Those methods verify the role's
// own password, which is the same in all databases.
func (r *RefusedPasswords) DatabasesWithRolePassword(user string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	hasOtherMethod := map[string]bool{}
	for p, last := range r.lastLogins {
		if p.user == user {
			hasOtherMethod[p.database] = hasOtherMethod[p.database] || last.method != wire.AuthSASL && last.method != wire.AuthMD5
		}
	}
	maps.DeleteFunc(hasOtherMethod, func(_ string, isOther bool) bool { return isOther })
	return slices.Collect(maps.Keys(hasOtherMethod))
}

// rulesOutPAM reports whether the last login at p is known to have had no cleartext prompt, so that the server does not use PAM for p.
func (r *RefusedPasswords) rulesOutPAM(p loginTarget) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, isKnown := r.lastLogins[p]
	return isKnown && last.method != wire.AuthCleartext
}

// joinInFlight lets a burst of logins send a password only once before the server's answer is known. The first login gets a function, which
// it must call after it has recorded its result. The other logins get a channel, which that function closes.
func (r *RefusedPasswords) joinInFlight(o passwordOffer) (end func(), ended <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if pending := r.inFlight[o]; pending != nil {
		return nil, pending
	}
	if r.inFlight == nil {
		r.inFlight = map[passwordOffer]chan struct{}{}
	}
	r.inFlight[o] = make(chan struct{})
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		close(r.inFlight[o])
		delete(r.inFlight, o)
	}, nil
}

// reasonToWithhold returns the server's earlier refusal if a login with the given purpose must not send the password o. Otherwise it
// returns nil.
func (r *RefusedPasswords) reasonToWithhold(p loginTarget, o passwordOffer, purpose LoginPurpose) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.byOffer[o]
	if last == nil || purpose == ForClient || r.wasLastAcceptedAt(p, o) {
		return nil
	}
	triesAgain := purpose == ForMonitor || last.worksElsewhere
	if triesAgain && !last.isBackingOff() {
		return nil
	}
	return last.serverErr
}

// wasLastAcceptedAt reports whether the last login at p succeeded with o. A password can work in one database although another database,
// with a directory of its own, refuses it. The caller must hold mu.
func (r *RefusedPasswords) wasLastAcceptedAt(p loginTarget, o passwordOffer) bool {
	return r.lastLogins[p] == lastLogin{o, true}
}

// setLastLogin records the last login at p. The caller must hold mu.
func (r *RefusedPasswords) setLastLogin(p loginTarget, last lastLogin) {
	if r.lastLogins == nil || len(r.lastLogins) >= maxLoginTargets {
		r.lastLogins = map[loginTarget]lastLogin{}
	}
	r.lastLogins[p] = last
}

func (r *RefusedPasswords) recordRefused(p loginTarget, o passwordOffer, answer error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.wasLastAcceptedAt(p, o) { // The password has changed, and probably for all databases.
		for other := range r.lastLogins {
			if r.wasLastAcceptedAt(other, o) {
				r.lastLogins[other] = lastLogin{passwordOffer: o}
			}
		}
	}
	r.setLastLogin(p, lastLogin{passwordOffer: o})
	if r.byOffer == nil || len(r.byOffer) >= maxRefusals {
		r.byOffer = map[passwordOffer]*refusal{}
	}
	switch last := r.byOffer[o]; {
	case last == nil:
		r.byOffer[o] = &refusal{serverErr: answer, at: time.Now(), pause: NextRefusalBackoff(0)}
	case !last.isBackingOff(): // A burst of logins counts once.
		r.byOffer[o] = &refusal{serverErr: answer, at: time.Now(), pause: NextRefusalBackoff(last.pause)}
	}
}

// recordAccepted records a successful login, and lets the user's refused passwords be tried again sooner. The backoff of the refusals at
// the same server is reset, because that server's count of failures starts again. If the server had refused this very password before, the
// password's refusals at all servers are forgotten, since the other servers probably accept it too by now. Neither happens if the previous
// login at p had already succeeded with this password.
func (r *RefusedPasswords) recordAccepted(p loginTarget, accepted passwordOffer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	isNews := !r.wasLastAcceptedAt(p, accepted)
	r.setLastLogin(p, lastLogin{accepted, true})
	wasRefused := r.byOffer[accepted] != nil
	for o, last := range r.byOffer {
		isSameServer := o.address == accepted.address
		switch {
		case o.user != accepted.user:
		case isNews && wasRefused && o.digest == accepted.digest:
			delete(r.byOffer, o)
		case isNews && isSameServer: // Logins with the user's other password may still be under way.
			last.pause = firstBackoff
			last.worksElsewhere = true
		case !isSameServer:
			last.worksElsewhere = true
		}
	}
}

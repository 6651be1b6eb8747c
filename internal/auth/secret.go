package auth

import (
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"fencepost/internal/pgerr"
)

// kind is what a secret was written as. The zero value is the user without a
// password.
type kind uint8

const (
	kindNone kind = iota
	kindPlain
	kindMD5
	kindSCRAM
	kindOutside // what another service knows
)

// Secret is what the settings know of one user's password. It is immutable
// but for the verifier that Derive adds, and safe for any goroutine. It does
// not show its content to fmt, log/slog or encoding/json.
//
// A nil *Secret stands for a user who does not exist.
type Secret struct {
	// The content is behind a second pointer because fmt prints nested
	// pointers as addresses, even of a Secret copied by value.
	*secret
}

type secret struct {
	user  string
	kind  kind
	mock  bool // nothing may ever match
	plain string
	// md5 is the 32 hex digits of md5(password user); for kindPlain and
	// kindMD5.
	md5        [2 * md5.Size]byte
	once       sync.Once
	verifier   atomic.Pointer[verifier]
	old        *Secret                            // valid as well, while a password is being changed; nil: none
	outside    func(password string) *pgerr.Error // of kindOutside; it may block
	iterations int                                // of the verifier that Derive makes; 0: DefaultIterations
	cause      error                              // of a mock that Looks made: why the user cannot log in
}

// askOutside makes the secret of a user whom another service knows.
func askOutside(user string, refusal func(user string) *pgerr.Error, check func(password string) error) *Secret {
	return &Secret{&secret{user: user, kind: kindOutside, outside: func(password string) *pgerr.Error {
		if err := check(password); err != nil {
			return refusal(user).WithCause(err)
		}
		return nil
	}}}
}

// plainSecret is a password as it is, even one that looks like a hash.
func plainSecret(user, password string) *Secret {
	return &Secret{&secret{user: user, kind: kindPlain, plain: password, md5: md5Hex(password + user)}}
}

// SetIterations sets the count that SCRAM asks of clients where the secret is a plaintext password (scram_iterations). Call it
// before the Secret is shared.
func (s *Secret) SetIterations(n int) {
	for ; s != nil; s = s.old {
		s.iterations = n
	}
}

// ParseSecret reads a secret from the settings, told apart as PostgreSQL does
// in pg_authid.rolpassword: "md5" and 32 lower-case hex digits; a SCRAM verifier
// "SCRAM-SHA-256$<iterations>:<salt>$<StoredKey>:<ServerKey>"; anything else is
// a plaintext password. "" is a user without a password: only trust lets it in.
//
// A plaintext password that holds a NUL byte is an error, and so is, unlike in
// PostgreSQL, a value that begins like a SCRAM verifier and is none. Errors
// never hold the value.
func ParseSecret(user, s string) (*Secret, error) {
	x := &secret{user: user}
	switch {
	case s == "":
		x.kind = kindNone
	case isMD5(s):
		x.kind = kindMD5
		copy(x.md5[:], s[len("md5"):])
	case strings.HasPrefix(s, verifierPrefix):
		v, err := parseVerifier(s)
		if err != nil {
			return nil, err
		}
		x.kind = kindSCRAM
		x.verifier.Store(v)
	default:
		if strings.IndexByte(s, 0) >= 0 {
			return nil, errors.New("a password cannot hold a NUL byte")
		}
		return plainSecret(user, s), nil
	}
	return &Secret{x}, nil
}

// Errors of ParseChange.
var (
	errKinds = errors.New("the new and the old secret must both be passwords, both md5 hashes or both SCRAM verifiers")
	errSalts = errors.New("the new and the old SCRAM verifier must have the same salt and iterations, because a client receives them before it authenticates: " +
		"make the new one with fencepost verifier")
)

// ParseChange reads the two secrets of a user whose password is being changed: a client may prove that it knows either. Both are of one kind,
// and SCRAM verifiers of one salt and iteration count. Where old is "" it is ParseSecret.
func ParseChange(user, now, old string) (*Secret, error) {
	s, err := ParseSecret(user, now)
	if err != nil || old == "" {
		return s, err
	}
	before, err := ParseSecret(user, old)
	if err != nil {
		return nil, err
	}
	if s.kind != before.kind {
		return nil, errKinds
	}
	if s.kind == kindSCRAM && s.verifier.Load().creds.KeyFactors != before.verifier.Load().creds.KeyFactors {
		return nil, errSalts
	}
	s.old = before
	return s, nil
}

func isMD5(s string) bool {
	if len(s) != len("md5")+2*md5.Size || !strings.HasPrefix(s, "md5") {
		return false
	}
	return strings.Trim(s[len("md5"):], "0123456789abcdef") == ""
}

func md5Hex(s string) (digits [2 * md5.Size]byte) {
	sum := md5.Sum([]byte(s))
	hex.Encode(digits[:], sum[:])
	return digits
}

// isKnown tells a Secret from nil and from the zero Secret, which also stands
// for nobody.
func (s *Secret) isKnown() bool { return s != nil && s.secret != nil }

// Plaintext returns the password if the settings hold it in plain text. It is
// what a backend of this user logs in with.
func (s *Secret) Plaintext() (password string, ok bool) {
	if !s.isKnown() || s.kind != kindPlain || s.mock {
		return "", false
	}
	return s.plain, true
}

// HasPassword reports whether the settings know anything of the user's password.
func (s *Secret) HasPassword() bool { return s.isKnown() && s.kind != kindNone }

// Usable reports whether a client can log in by m with this secret at all.
func (s *Secret) Usable(m Method) bool {
	if !s.isKnown() || s.mock {
		return false
	}
	switch m {
	case Trust:
		return true
	case Password, MD5:
		return s.kind != kindNone
	case SCRAM:
		return s.kind == kindPlain || s.kind == kindSCRAM
	}
	return false
}

// Ready reports whether an Exchange by m can begin without slow work. It is
// false only for SCRAM and a plaintext secret before Derive.
func (s *Secret) Ready(m Method) bool {
	return !s.isKnown() || m != SCRAM || s.kind != kindPlain || s.verifier.Load() != nil
}

// Derive does what Ready misses: a PBKDF2, milliseconds
// of one core. It blocks for that long, does its work once however many
// goroutines call it, and does nothing where Ready says yes. The salt depends on
// the user and the process alone and is that of the user's mock secret, so that
// neither a reload nor creating the user shows.
func (s *Secret) Derive(m Method) {
	if s.Ready(m) {
		return
	}
	s.once.Do(func() {
		if s.old != nil {
			s.old.Derive(m)
		}
		s.verifier.Store(deriveVerifier(s.user, s.plain, cmp.Or(s.iterations, DefaultIterations)))
	})
}

// Slow reports whether the Step of an Exchange by m costs a PBKDF2.
func (s *Secret) Slow(m Method) bool {
	return s.isKnown() && m == Password && (s.kind == kindSCRAM || s.kind == kindOutside)
}

// matches checks a cleartext password in a time that does not depend on where
// it differs. keys are what it logs in to servers with.
func (s *Secret) matches(password string) (ok bool, keys *Keys) {
	var derived *Keys // for both secrets: they have one salt
	if s.kind == kindSCRAM {
		derived, _ = deriveKeys(password, s.verifier.Load().creds.KeyFactors) // nil where PBKDF2 is refused (a FIPS policy)
	}
	for one := s; one != nil && !ok; one = one.old {
		ok, keys = one.fits(password, derived)
	}
	return ok && !s.mock, keys
}

func (s *Secret) fits(password string, derived *Keys) (bool, *Keys) {
	switch s.kind {
	case kindPlain:
		want, got := sha256.Sum256([]byte(s.plain)), sha256.Sum256([]byte(password))
		return subtle.ConstantTimeCompare(want[:], got[:]) == 1, &Keys{secret: s}
	case kindMD5:
		got := md5Hex(password + s.user)
		return subtle.ConstantTimeCompare(s.md5[:], got[:]) == 1, &Keys{secret: s}
	case kindSCRAM:
		return derived != nil && subtle.ConstantTimeCompare(derived.stored, s.verifier.Load().creds.StoredKey) == 1, derived
	}
	return false, nil
}

// matchesMD5 checks the answer to an MD5 challenge: "md5" and the hex digits of
// md5(digits of the secret, salt). It returns the secret that fits, nil for none.
func (s *Secret) matchesMD5(answer []byte, salt [4]byte) *Secret {
	var room [2*md5.Size + len(salt)]byte
	sum := md5.Sum(append(append(room[:0], s.md5[:]...), salt[:]...))
	want := hex.AppendEncode(append(room[:0], "md5"...), sum[:])
	switch {
	case subtle.ConstantTimeCompare(want, answer) == 1 && !s.mock:
		return s
	case s.old != nil:
		return s.old.matchesMD5(answer, salt)
	}
	return nil
}

const redacted = "[secret]"

// Format prints a placeholder for every verb.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(redacted)) }

// String returns a placeholder.
func (s Secret) String() string { return redacted }

// MarshalText returns a placeholder, to encoding/json and log/slog too.
func (s Secret) MarshalText() ([]byte, error) { return []byte(redacted), nil }

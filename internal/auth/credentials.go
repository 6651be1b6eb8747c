package auth

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/xdg-go/scram"

	"fencepost/internal/pgerr"
)

// Credentials log in to servers as one user: with a password or md5 hash from the settings, or with the SCRAM keys that
// clients' proofs have shown. They are safe for any goroutine, and derive keys from a password once for each verifier
// that servers have for it, however many connections are opened.
type Credentials struct {
	user     string
	deriving sync.Mutex // held while keys are derived, so that other logins wait for them instead of deriving their own
	mu       sync.Mutex // guards the rest; never held for long, since event loops call Learn
	secret   *Secret
	keys     []*Keys // the latest first
	learnt   int
	// lastRefused has the keys that the server at each address has refused last. Servers do not change a password at the same time.
	lastRefused map[string]*Keys
}

// maxKeys bounds what is kept: a password that is being changed has two verifiers, and different clusters have their own.
const maxKeys = 8

// NewCredentials makes those of a user whose password or md5 hash is secret. "", a SCRAM verifier and what ParseSecret
// refuses log in only to servers that ask for nothing, until keys are learnt.
func NewCredentials(user, secret string) *Credentials {
	s, err := ParseSecret(user, secret)
	if err != nil {
		s, _ = ParseSecret(user, "") // never fails
	}
	return &Credentials{user: user, secret: s}
}

// Learn adds the keys that a client's proof has shown, unless they are known, and returns how many were added so far.
func (c *Credentials) Learn(k *Keys) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.secret != nil {
		if c.secret.kind != k.secret.kind || c.secret.md5 != k.secret.md5 {
			c.secret, c.keys = k.secret, nil
			c.learnt++
		}
		return c.learnt
	}
	same := 0 // keys for this verifier's salt: two while a password is being changed
	for i, have := range c.keys {
		if have.factors != k.factors {
			continue
		}
		if string(have.client) == string(k.client) {
			return c.learnt
		}
		if same++; same == 2 {
			c.keys = slices.Delete(c.keys, i, i+1)
			break
		}
	}
	c.add(k)
	c.learnt++
	return c.learnt
}

// refused notes keys that the server at an address does not take, so that it gets the others first.
func (c *Credentials) refused(k *Keys, address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lastRefused == nil {
		c.lastRefused = map[string]*Keys{}
	}
	c.lastRefused[address] = k
}

// choice reports whether there are two sets of keys for one verifier's salt.
func (c *Credentials) choice() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := map[scram.KeyFactors]bool{}
	for _, k := range c.keys {
		if seen[k.factors] {
			return true
		}
		seen[k.factors] = true
	}
	return false
}

func (c *Credentials) add(k *Keys) {
	c.keys = slices.Insert(c.keys, 0, k)
	c.keys = c.keys[:min(len(c.keys), maxKeys)]
}

// maxIterations bounds the work that a server can ask for: above it a login would take seconds.
const maxIterations = 10_000_000

// anySCRAM reports whether there is anything to answer a request for SCRAM with.
func (c *Credentials) anySCRAM() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.keys) > 0 || c.secret.kind == kindPlain
}

// keysFor finds the keys for the verifier of the server at an address, or derives them from the password.
func (c *Credentials) keysFor(f scram.KeyFactors, address string) (*Keys, error) {
	if f.Iters > maxIterations {
		return nil, fmt.Errorf("the server asks for %d iterations of SCRAM, more than %d", f.Iters, maxIterations)
	}
	c.deriving.Lock()
	defer c.deriving.Unlock()
	c.mu.Lock()
	secret, known, refused := c.secret, slices.Clone(c.keys), c.lastRefused[address]
	c.mu.Unlock()
	if i := slices.Index(known, refused); i >= 0 {
		known = append(slices.Delete(known, i, i+1), refused)
	}
	for _, k := range known {
		if k.factors == f {
			return k, nil
		}
	}
	password, ok := secret.Plaintext()
	if !ok {
		return nil, pgerr.OtherVerifier(c.user)
	}
	k, err := deriveKeys(password, f)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.secret == secret { // else a client has proved a newer password meanwhile
		c.add(k)
	}
	return k, nil
}

// own is the password or hash, as far as it is known.
func (c *Credentials) own() *Secret {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.secret
}

// answerMD5 is what the server wants to hear for its salt.
func (c *Credentials) answerMD5(salt []byte) (string, error) {
	switch s := c.own(); s.kind {
	case kindPlain, kindMD5:
		digits := md5Hex(string(s.md5[:]) + string(salt))
		return "md5" + string(digits[:]), nil
	}
	return "", pgerr.NoServerPassword(c.user)
}

var errGarbled = errors.New("the server's authentication request is invalid")

package auth

import (
	"cmp"
	"crypto/hmac"
	"crypto/md5"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/xdg-go/scram"
)

// noKey and noMD5 are what mock secrets hold instead of hashes of a password; nothing on the wire depends on them.
var (
	noKey = randomBytes(sha256.Size)
	noMD5 = [2 * md5.Size]byte(hex.AppendEncode(nil, randomBytes(md5.Size)))
)

// saltlessMock stands for every unknown user in an exchange that shows no salt.
var saltlessMock = Mock("")

// processMACs keeps the HMACs that make mock salts unpredictable and yet the same for one user. Making one costs more than using it.
var processMACs = newMACPool(randomBytes(sha256.Size))

func newMACPool(key []byte) *sync.Pool {
	return &sync.Pool{New: func() any { return hmac.New(sha256.New, key) }}
}

// SetSaltKey derives mock salts from a secret that outlives the process. It must be called before the first login. The secret may have
// other uses, because only a hash of it is used.
func SetSaltKey(secret []byte) {
	processMACs = newMACPool(hmacSHA256(secret, "fencepost mock salts"))
}

func processMAC(data string) []byte {
	h := processMACs.Get().(hash.Hash)
	defer processMACs.Put(h)
	h.Reset()
	b := append(make([]byte, 0, max(len(data), sha256.Size)), data...)
	h.Write(b)
	return h.Sum(b[:0])
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails (crypto/rand)
	return b
}

// Profile is what the secrets of the settings look like on the wire, so that
// unknown users can look like known ones. The zero value looks like a
// plaintext secret: DefaultIterations and a salt of 16 bytes for SCRAM.
type Profile struct {
	kind       kind
	iterations int
	saltLen    int
}

// crowd is what the users of the settings look like by one method. An unknown user looks like one of them, always the same: where some are listed
// with passwords and others with verifiers, neither look says that there is such a user.
type crowd []share

type share struct {
	Profile
	upTo float64 // of all users, with those before
}

func crowdOf(m Method, secrets iter.Seq[*Secret]) (c crowd) {
	counts, all := map[Profile]int{}, 0
	for s := range secrets {
		if s.Usable(m) {
			counts[s.profile(m)]++
			all++
		}
	}
	seen := 0
	for _, p := range slices.SortedFunc(maps.Keys(counts), Profile.compare) {
		seen += counts[p]
		c = append(c, share{p, float64(seen) / float64(all)})
	}
	return c
}

// of is the look of a user who may not exist.
func (c crowd) of(user string) Profile {
	if len(c) == 1 {
		return c[0].Profile
	}
	place := placeOf(user)
	for _, s := range c {
		if place < s.upTo {
			return s.Profile
		}
	}
	return Profile{}
}

// Looks remembers what the secrets that auth_query found look like, so that a user it does not find can look the same. The zero value
// has seen none. It is safe for any goroutine.
type Looks struct {
	mu   sync.Mutex // guards seen
	seen map[Method][]Profile
}

// maxLooks bounds the profiles of one method: users may choose their own iteration counts.
const maxLooks = 8

// OrMock returns found if a client can log in with it by m, or if m asks for nothing. Else it returns a mock that looks like a secret found
// earlier; before the first one, like a verifier of PostgreSQL's with these iterations.
func (l *Looks) OrMock(m Method, user string, found *Secret, iterations int) *Secret {
	if m == Trust {
		return found
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seen := l.seen[m]
	look := Profile{kindSCRAM, iterations, defaultSaltLen}
	if len(seen) > 0 {
		look = seen[int(placeOf(user)*float64(len(seen)))]
	}
	mock := look.Mock(user) // for known users too, so that it costs them the same
	if !found.Usable(m) {
		mock.cause = found.unusable(m)
		return mock
	}
	if p := found.profile(m); len(seen) < maxLooks && !slices.Contains(seen, p) {
		if l.seen == nil {
			l.seen = map[Method][]Profile{}
		}
		l.seen[m] = append(seen, p)
	}
	return found
}

// ForMissingDatabase is OrMock for a login to a database that does not exist. The client is treated like an unknown user, and only the
// log gets the true cause.
func (l *Looks) ForMissingDatabase(m Method, user string, iterations int) *Secret {
	mock := l.OrMock(m, user, nil, iterations)
	if mock != nil {
		mock.cause = ErrNoDatabase
	}
	return mock
}

// placeOf is a number in [0, 1) that clients cannot predict and that stays the same for a user.
func placeOf(user string) float64 {
	return float64(binary.BigEndian.Uint32(processMAC("look\x00"+user))) / (1 << 32) // the NUL: no user's salt shows it
}

// compare makes ties independent of the map's order.
func (p Profile) compare(q Profile) int {
	return cmp.Or(
		cmp.Compare(p.kind, q.kind),
		cmp.Compare(p.iterations, q.iterations),
		cmp.Compare(p.saltLen, q.saltLen),
	)
}

// profile is what s looks like by m: two secrets that cannot be told apart
// have one profile.
func (s *Secret) profile(m Method) Profile {
	if s.kind == kindSCRAM {
		f := s.verifier.Load().creds.KeyFactors
		return Profile{kind: kindSCRAM, iterations: f.Iters, saltLen: len(f.Salt)}
	}
	if m == SCRAM {
		return Profile{kind: kindSCRAM, iterations: cmp.Or(s.iterations, DefaultIterations), saltLen: defaultSaltLen}
	}
	return Profile{}
}

// Mock is Profile.Mock of the zero Profile.
func Mock(user string) *Secret { return Profile{}.Mock(user) }

// Mock returns a secret for a user who does not exist: ready for every method,
// the same requests each time within one process, matched by no password. It
// is cheap and need not be kept.
func (p Profile) Mock(user string) *Secret {
	x := &secret{user: user, kind: kindPlain, mock: true, md5: noMD5}
	if p.kind == kindSCRAM {
		x.kind = kindSCRAM
	}
	x.verifier.Store(newVerifier(scram.StoredCredentials{
		KeyFactors: mockFactors(user, cmp.Or(p.iterations, DefaultIterations), cmp.Or(p.saltLen, defaultSaltLen)),
		StoredKey:  noKey,
		ServerKey:  noKey,
	}))
	return &Secret{x}
}

func mockFactors(user string, iterations, saltLen int) scram.KeyFactors {
	salt := processMAC(user)
	for len(salt) < saltLen {
		salt = append(salt, processMAC(string(salt))...)
	}
	return scram.KeyFactors{Salt: string(salt[:saltLen]), Iters: iterations}
}

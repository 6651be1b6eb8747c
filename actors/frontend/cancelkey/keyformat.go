// Package cancelkey generates the cancel keys of sessions. Its Registry is the actor that finds a session by its key or its process ID.
package cancelkey

import (
	"crypto/rand"
	"encoding/binary"

	"fencepost/internal/wire"
)

// Clients get cancel keys that Fencepost generates, never the server's. The layout is the same for both lengths of secret. Bytes 0 to 3 are
// the process ID of BackendKeyData, which is always positive, and higher than the ID of any real process:
//
//	0        0 | random (7 bits), not all zero
//	1, 2     peer_id (14 bits), its low 8 bits first
//	3        random
//	4 …      the secret: 4 bytes on protocol 3.0, 32 on 3.2, random except for byte 7
//	7        random (6 bits) | hop count: how often the key may still be forwarded (2 bits)
//
// The peer_id lets any member of a fleet see which member has issued a key. A process without a peer_id has no peers, so it fills the bits
// of the peer_id and of the hop count at random too. Only the random bits protect a session: 45 on protocol 3.0 and 269 on 3.2, or 63 and
// 287 without a peer_id. All fields are where PgBouncer has had them since 1.21 (see the documentation of its [peers] section), so each
// program can forward the other's keys of protocol 3.0.
const (
	pidSize         = 4
	shortSecretSize = 4
	longSecretSize  = 32
	hopsOffset      = 3    // index of the byte in the secret that has the hop count
	maxHops         = 0b11 // the hop count of a new key, and the mask for it
)

// MinProcessID is the lowest process ID of a key. Linux has no process IDs above 1<<22.
const MinProcessID = 1 << 24

// New generates a cancel key for a client of this protocol version. It cannot fail, because crypto/rand ends the process rather than return
// too few bytes.
func New(peerID uint16, version uint32) wire.CancelKey {
	n := shortSecretSize
	if version >= wire.Version32 {
		n = longSecretSize
	}
	b := make([]byte, pidSize+n)
	for b[0] == 0 {
		rand.Read(b)
		b[0] &= 0x7f
	}
	if peerID != 0 {
		binary.LittleEndian.PutUint16(b[1:], peerID)
		b[pidSize+hopsOffset] |= maxHops
	}
	return wire.CancelKey{PID: binary.BigEndian.Uint32(b), Secret: b[pidSize:]}
}

// PeerIDOf returns the peer_id in a key. The result is random if the process that issued the key has no peer_id.
func PeerIDOf(k wire.CancelKey) uint16 { return uint16(k.PID>>16&0xff | k.PID&0xff00) }

// hopsLeft returns how often a key may still be forwarded.
func hopsLeft(k wire.CancelKey) byte { return k.Secret[hopsOffset] & maxHops }

// withHops returns a copy of a key that may be forwarded n times.
func withHops(k wire.CancelKey, n byte) wire.CancelKey {
	k.Secret = append([]byte(nil), k.Secret...)
	k.Secret[hopsOffset] = k.Secret[hopsOffset]&^maxHops | n
	return k
}

// Encode returns a key in the form in which the members of a fleet forward it.
func Encode(k wire.CancelKey) []byte {
	return append(binary.BigEndian.AppendUint32(nil, k.PID), k.Secret...)
}

// decodeKey is the inverse of Encode. It returns false if b does not have the length of a key.
func decodeKey(b []byte) (wire.CancelKey, bool) {
	if len(b) != pidSize+shortSecretSize && len(b) != pidSize+longSecretSize {
		return wire.CancelKey{}, false
	}
	return wire.CancelKey{PID: binary.BigEndian.Uint32(b), Secret: append([]byte(nil), b[pidSize:]...)}, true
}

// ShortKey is the first eight bytes of a cancel key, which is the whole key on protocol 3.0. It is safe as a map key, because the duration
// of a lookup does not reveal how much of a guessed key was right.
type ShortKey struct {
	Pid    uint32
	secret [shortSecretSize]byte
}

// ShortKeyOf returns the first eight bytes of a key.
func ShortKeyOf(k wire.CancelKey) ShortKey { return ShortKey{k.PID, [shortSecretSize]byte(k.Secret)} }

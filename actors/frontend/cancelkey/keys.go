// Package cancelkey makes the cancel keys of sessions, and has the actor that finds a session by its key or its process ID.
package cancelkey

import (
	"crypto/rand"
	"encoding/binary"

	"fencepost/internal/wire"
)

// Cancel keys are ours, never the server's. Layout, for both lengths of secret; byte 0 is the first of what BackendKeyData
// calls the process id, which is always positive, and above those of real processes:
//
//	0        0 | random (7 bits), not all zero
//	1, 2     peer_id (14 bits), its low 8 bits first
//	3        random
//	4 …      the secret: 4 bytes on protocol 3.0, 32 on 3.2, random but for
//	7        random (6 bits) | how often it may still be passed on (2 bits)
//
// The peer_id lets any member of a fleet see whose key it is. Without one there is nobody to be told apart from, and its
// places and that of the count are random as well. What protects a session is what is random: 45 bits on 3.0, 269 on 3.2;
// 63 and 287 without a peer_id. All numbers are where PgBouncer has them since 1.21 (documentation of its [peers]): either
// program passes on the other's keys, those of 3.0.
const (
	pidSize     = 4
	shortSecret = 4
	longSecret  = 32
	hopsAt      = 3    // in the secret
	maxHops     = 0b11 // as many as a new key allows
)

// MinID is the lowest process ID of a key. Linux has none above 1<<22.
const MinID = 1 << 24

// New makes a key. It cannot fail: crypto/rand ends the process rather than return too little.
func New(peerID uint16, version uint32) wire.CancelKey {
	n := shortSecret
	if version >= wire.Version32 {
		n = longSecret
	}
	b := make([]byte, pidSize+n)
	for b[0] == 0 {
		rand.Read(b)
		b[0] &= 0x7f
	}
	if peerID != 0 {
		binary.LittleEndian.PutUint16(b[1:], peerID)
		b[pidSize+hopsAt] |= maxHops
	}
	return wire.CancelKey{PID: binary.BigEndian.Uint32(b), Secret: b[pidSize:]}
}

// Peer is the peer_id in a key of a process that has one.
func Peer(k wire.CancelKey) uint16 { return uint16(k.PID>>16&0xff | k.PID&0xff00) }

// hops is how often a key may still be passed on.
func hops(k wire.CancelKey) byte { return k.Secret[hopsAt] & maxHops }

// withHops is a copy of a key that may be passed on n times.
func withHops(k wire.CancelKey, n byte) wire.CancelKey {
	k.Secret = append([]byte(nil), k.Secret...)
	k.Secret[hopsAt] = k.Secret[hopsAt]&^maxHops | n
	return k
}

// Bytes is a key as members of a fleet pass it on.
func Bytes(k wire.CancelKey) []byte {
	return append(binary.BigEndian.AppendUint32(nil, k.PID), k.Secret...)
}

// keyOf reads Bytes; false for what no member sends.
func keyOf(b []byte) (wire.CancelKey, bool) {
	if len(b) != pidSize+shortSecret && len(b) != pidSize+longSecret {
		return wire.CancelKey{}, false
	}
	return wire.CancelKey{PID: binary.BigEndian.Uint32(b), Secret: append([]byte(nil), b[pidSize:]...)}, true
}

// Head is the first eight bytes of a key, all of it on protocol 3.0. The time of a map lookup says nothing about how much of it was right.
type Head struct {
	Pid    uint32
	secret [shortSecret]byte
}

// HeadOf returns the part of a key that a client of protocol 3.0 has too.
func HeadOf(k wire.CancelKey) Head { return Head{k.PID, [shortSecret]byte(k.Secret)} }

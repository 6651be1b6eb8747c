package cluster

import (
	"encoding/binary"
	"errors"
	"unicode/utf8"

	"fencepost/cluster/evidence"
)

// meta is what a member says of itself to all: facts that change seldom. It fits into memberlist's 512 bytes.
type meta struct {
	Boot     evidence.Boot
	PeerID   uint32
	Draining bool
	Member   string
	Version  string
	Admin    string

	SharesLimit     bool   // It has fleet_max_server_connections, and reads notes.
	IsMarked        bool   // All its servers show its mark while it is connected to them.
	Alike           uint64 // is the digest of SetSettings.Alike; 0: not told
	HasRandomPeerID bool
	// FormerPeerIDs are the numbers that it has given up after collisions, the latest first. Unused places are 0.
	FormerPeerIDs [8]uint32
	// IsTooOld is set by decodeMeta for a version before OldestPeerVersion. It is not encoded.
	IsTooOld bool
}

// flagRandomPeerID stands for HasRandomPeerID. With it, FormerPeerIDs follow the texts.
const flagRandomPeerID = 0x80

// flagSharesLimit stands for SharesLimit.
const flagSharesLimit = 0x40

// flagAlwaysSet must be set for version 0.7, which otherwise neither reads Alike nor sends its findings.
const flagAlwaysSet = 0x20

// flagMarked stands for IsMarked.
const flagMarked = 0x10

// The longest texts, in bytes.
const (
	maxMemberName = 128
	maxVersion    = 64
	maxAdmin      = 128
)

// metaVersion is 2 from version 0.8 on. It says which members can work together, and does not change the layout.
const metaVersion = 2

func (m meta) encode() []byte {
	b := append([]byte{metaVersion}, m.Boot[:]...)
	b = binary.BigEndian.AppendUint32(b, m.PeerID)
	b = binary.BigEndian.AppendUint64(b, unknownSettingsDigest)
	var flags byte = flagAlwaysSet
	if m.Draining {
		flags |= 1
	}
	if m.HasRandomPeerID {
		flags |= flagRandomPeerID
	}
	if m.SharesLimit {
		flags |= flagSharesLimit
	}
	if m.IsMarked {
		flags |= flagMarked
	}
	b = append(b, flags)
	for _, t := range []struct {
		text string
		most int
	}{{m.Member, maxMemberName}, {m.Version, maxVersion}, {m.Admin, maxAdmin}} {
		text := t.text[:min(len(t.text), t.most)]
		b = append(append(b, byte(len(text))), text...)
	}
	if m.HasRandomPeerID {
		for _, peerID := range m.FormerPeerIDs {
			b = binary.BigEndian.AppendUint32(b, peerID)
		}
	}
	return binary.BigEndian.AppendUint64(b, m.Alike)
}

// decodeMeta reads what another member says of itself. A later version may have more behind it.
func decodeMeta(b []byte) (m meta, err error) {
	in := &input{b: b}
	version := in.u8()
	if version == 0 {
		return m, errors.New("metadata: no version")
	}
	copy(m.Boot[:], in.next(len(m.Boot)))
	m.PeerID = in.u32()
	in.u64() // This is the place of unknownSettingsDigest.
	flags := in.u8()
	m.Draining = flags&1 != 0
	m.SharesLimit = flags&flagSharesLimit != 0
	m.IsMarked = flags&flagMarked != 0
	m.HasRandomPeerID = flags&flagRandomPeerID != 0
	m.Member, m.Version, m.Admin = in.text(int(in.u8())), in.text(int(in.u8())), in.text(int(in.u8()))
	if m.HasRandomPeerID {
		for i := range m.FormerPeerIDs {
			m.FormerPeerIDs[i] = in.u32()
		}
	}
	m.IsTooOld = version < metaVersion && (flags&flagAlwaysSet == 0 || tooOldVersions.MatchString(m.Version))
	if !m.IsTooOld {
		m.Alike = in.u64()
	}
	if in.short || m.Member == "" || m.Boot == (evidence.Boot{}) {
		return meta{}, errors.New("metadata: cut off or without a name")
	}
	return m, nil
}

// input takes fields off the front of what arrived. Beyond the end everything is zero and short is set.
type input struct {
	b     []byte
	short bool
}

func (i *input) next(n int) []byte {
	if n < 0 || n > len(i.b) {
		i.short, i.b = true, nil
		return nil
	}
	f := i.b[:n]
	i.b = i.b[n:]
	return f
}

func (i *input) u8() byte {
	if b := i.next(1); b != nil {
		return b[0]
	}
	return 0
}

func (i *input) u16() uint16 {
	if b := i.next(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (i *input) u32() uint32 {
	if b := i.next(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (i *input) u64() uint64 {
	if b := i.next(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// text of n bytes; invalid UTF-8 counts as cut off.
func (i *input) text(n int) string {
	b := i.next(n)
	if !utf8.Valid(b) {
		i.short = true
		return ""
	}
	return string(b)
}

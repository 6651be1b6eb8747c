package cluster

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"fencepost/cluster/quota"
)

// A note of package quota goes only to members whose metadata asks for it, so version 0.4 sees none. Its own stamps make a copy worthless.
// It takes no message number, because notes are so many that they would push a slow cancel out of the receiver's window.

// The flags of a note.
const (
	noteWantsAnswer = 1 << iota
	noteHasStatement
)

// maxConnections bounds each number of a note, so that the sum over a whole roll fits into 32 bits.
const maxConnections = 1_000_000

func encodeNote(n quota.Note) []byte {
	var flags byte
	if n.WantsAnswer {
		flags |= noteWantsAnswer
	}
	if n.Statement != nil {
		flags |= noteHasStatement
	}
	b := slices.Concat([]byte{noteMessage, flags}, n.From[:], n.To[:])
	for _, stamp := range []quota.Stamp{n.SentAt, n.Confirms, n.StatedAt} {
		b = binary.BigEndian.AppendUint64(b, uint64(stamp))
	}
	if n.Statement != nil {
		b = appendStatement(b, n.Statement)
	}
	return b
}

func appendStatement(b []byte, s *quota.Statement) []byte {
	b = binary.BigEndian.AppendUint64(b, s.Group)
	b = appendConnections(b, s.Places)
	b = appendConnections(b, s.Default)
	b = binary.BigEndian.AppendUint32(b, uint32(len(s.Parts)))
	for _, server := range slices.Sorted(maps.Keys(s.Parts)) {
		b = appendText(b, server)
		b = appendConnections(b, s.Parts[server].Demand)
		b = appendConnections(b, s.Parts[server].Claim)
		b = appendConnections(b, s.Parts[server].Listeners)
		b = appendConnections(b, s.Parts[server].Kept)
	}
	return b
}

func appendConnections(b []byte, n int) []byte {
	return binary.BigEndian.AppendUint32(b, uint32(min(n, maxConnections)))
}

// decodeNote keeps nothing of b. A later version may have more flags, and more fields at the end.
func decodeNote(b []byte) (n quota.Note, err error) {
	in := &input{b: b}
	kind, flags := in.u8(), in.u8()
	n.WantsAnswer = flags&noteWantsAnswer != 0
	copy(n.From[:], in.next(len(n.From)))
	copy(n.To[:], in.next(len(n.To)))
	for _, stamp := range []*quota.Stamp{&n.SentAt, &n.Confirms, &n.StatedAt} {
		*stamp = quota.Stamp(in.u64())
	}
	if flags&noteHasStatement != 0 {
		n.Statement = in.statement()
	}
	hasValidStamps := n.Confirms >= 0 && n.StatedAt > 0 && n.StatedAt <= n.SentAt
	if in.short || kind != noteMessage || !hasValidStamps {
		return quota.Note{}, errors.New("shares of connections: cut off or out of range")
	}
	return n, nil
}

func (i *input) statement() *quota.Statement {
	s := &quota.Statement{Group: i.u64(), Places: i.connections(), Default: i.connections(), Parts: map[string]quota.Part{}}
	for left := i.u32(); left > 0 && !i.short; left-- {
		server := i.longText()
		s.Parts[server] = quota.Part{Demand: i.connections(), Claim: i.connections(), Listeners: i.connections(), Kept: i.connections()}
	}
	return s
}

func (i *input) connections() int { return int(min(i.u32(), maxConnections)) }

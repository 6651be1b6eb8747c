package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"fencepost/cluster/evidence"
)

// This file sends each member's summary of its findings to the other members (docs/dev/decisions/0112-findings-of-the-fleet.md). A summary
// travels in datagrams, because a member that is out of file descriptors cannot open a stream.

const (
	// summaryPartBytes is small enough for a part to fit into one Ethernet frame, together with the headers and the longest fleet name.
	summaryPartBytes = 1024
	maxSummaryParts  = 12
	// MaxSummaryBytes is the length in bytes of the longest summary that is sent.
	MaxSummaryBytes = maxSummaryParts * summaryPartBytes
	// SummaryTTL is how long a summary is shown unless it is sent again.
	SummaryTTL = 5 * time.Second
)

// summaryPart is one datagram of a summary.
type summaryPart struct {
	from         evidence.Boot
	sequence     uint64 // grows with every summary of the sender
	index, count byte
	text         []byte
}

func (p summaryPart) encode() []byte {
	b := append([]byte{summaryMessage}, p.from[:]...)
	b = binary.BigEndian.AppendUint64(b, p.sequence)
	return slices.Concat(b, []byte{p.index, p.count}, p.text)
}

// decodeSummaryPart parses one datagram of a summary. The result refers to b, so the caller must not reuse b.
func decodeSummaryPart(b []byte) (p summaryPart, err error) {
	in := &input{b: b[1:]}
	copy(p.from[:], in.next(len(p.from)))
	p.sequence = in.u64()
	p.index = in.u8()
	p.count = in.u8()
	p.text = in.b
	isInRange := p.index < p.count && p.count <= maxSummaryParts && len(p.text) <= summaryPartBytes
	if in.short || !isInRange {
		return summaryPart{}, errors.New("summary: cut off or out of range")
	}
	return p, nil
}

// summaryAssembler holds a member's last complete summary, and collects the parts of the next summary.
type summaryAssembler struct {
	text string
	at   time.Time

	sequence uint64
	parts    [][]byte // nil where a part has not arrived
}

func (h *summaryAssembler) addPart(now time.Time, p summaryPart) {
	if p.sequence > h.sequence {
		h.sequence = p.sequence
		h.parts = make([][]byte, p.count)
	}
	if p.sequence < h.sequence || int(p.count) != len(h.parts) {
		return
	}
	h.parts[p.index] = p.text
	if slices.ContainsFunc(h.parts, func(part []byte) bool { return part == nil }) {
		return
	}
	h.text = string(bytes.Join(h.parts, nil))
	h.at = now
	h.parts = nil // A duplicate must not renew the summary.
}

func (f *fleet) publishSummary(text []byte) {
	if f.link == nil || len(text) > MaxSummaryBytes {
		return
	}
	var to []node
	// A member that is too old gets the summary too, because that is how its status page comes to say so.
	for _, m := range slices.Concat(f.roster.others(), f.roster.tooOldMembers()) {
		to = append(to, m.node)
	}
	parts := slices.Collect(slices.Chunk(text, summaryPartBytes))
	f.summaryEdition++
	for i := range parts {
		part := summaryPart{from: f.cfg.Boot, sequence: f.summaryEdition, index: byte(i), count: byte(len(parts)), text: parts[i]}
		if !f.link.sendPacket(packet{part.encode(), to}) {
			f.counts.dropped++
		}
	}
}

func (f *fleet) summaryArrived(msg *received) {
	part, err := decodeSummaryPart(msg.bytes)
	if err != nil {
		f.skipUnreadable(err)
		return
	}
	if from := f.roster.byBoot[part.from]; from != nil && !from.self {
		from.summary.addPart(msg.at, part)
	}
}

// summaryOf returns m's last summary. It returns "" if the summary has expired, or if m is no longer present.
func (f *fleet) summaryOf(now time.Time, m *member) string {
	if now.Sub(m.summary.at) >= SummaryTTL || !f.roster.isPresent(m) {
		return ""
	}
	return m.summary.text
}

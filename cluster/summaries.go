package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"fencepost/cluster/evidence"
)

// This file carries each member's summary of its findings to the others (docs/dev/decisions/0112-findings-of-the-fleet.md).
// A summary travels in datagrams, because a member that is out of file descriptors cannot open a stream.

const (
	// partBytes lets a part fit into one Ethernet frame, with the headers and the longest name of a fleet.
	partBytes = 1024
	maxParts  = 12
	// MaxSummary is the length in bytes of the longest summary that is sent.
	MaxSummary = maxParts * partBytes
	// SummaryLasts is how long a summary is shown unless it is sent again.
	SummaryLasts = 5 * time.Second
)

// summaryPart is one datagram of a summary.
type summaryPart struct {
	from         evidence.Boot
	edition      uint64 // grows with every summary of the sender
	index, count byte
	text         []byte
}

func (p summaryPart) encode() []byte {
	b := append([]byte{summaryMessage}, p.from[:]...)
	b = binary.BigEndian.AppendUint64(b, p.edition)
	return slices.Concat(b, []byte{p.index, p.count}, p.text)
}

// decodeSummaryPart keeps b.
func decodeSummaryPart(b []byte) (p summaryPart, err error) {
	in := &input{b: b[1:]}
	copy(p.from[:], in.next(len(p.from)))
	p.edition = in.u64()
	p.index = in.u8()
	p.count = in.u8()
	p.text = in.b
	isInRange := p.index < p.count && p.count <= maxParts && len(p.text) <= partBytes
	if in.short || !isInRange {
		return summaryPart{}, errors.New("summary: cut off or out of range")
	}
	return p, nil
}

// heardSummary is a member's last whole summary, and the parts of its next one.
type heardSummary struct {
	text string
	at   time.Time

	edition uint64
	parts   [][]byte // nil where a part has not arrived
}

func (h *heardSummary) add(now time.Time, p summaryPart) {
	if p.edition > h.edition {
		h.edition = p.edition
		h.parts = make([][]byte, p.count)
	}
	if p.edition < h.edition || int(p.count) != len(h.parts) {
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
	if f.link == nil || len(text) > MaxSummary {
		return
	}
	var to []node
	for _, m := range f.roster.others() {
		if m.SharesFindings {
			to = append(to, m.node)
		}
	}
	parts := slices.Collect(slices.Chunk(text, partBytes))
	f.summaryEdition++
	for i := range parts {
		part := summaryPart{from: f.cfg.Boot, edition: f.summaryEdition, index: byte(i), count: byte(len(parts)), text: parts[i]}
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
		from.summary.add(msg.at, part)
	}
}

// summaryOf returns "" unless the member still stands by its summary.
func (f *fleet) summaryOf(now time.Time, m *member) string {
	if now.Sub(m.summary.at) >= SummaryLasts || !f.roster.isPresent(m) {
		return ""
	}
	return m.summary.text
}

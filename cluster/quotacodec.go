package cluster

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"fencepost/cluster/connquota"
)

// This file encodes connquota.Message. Such a message goes only to members whose metadata has SharesLimit.
//
// The message's own timestamps make a duplicate harmless. It gets no message number, because quota messages are so frequent that they would
// push a slow cancel out of the receiver's window of message numbers.

// The flags of an encoded connquota.Message.
const (
	quotaFlagWantsAnswer = 1 << iota
	quotaFlagHasReport
)

// maxEncodedConnections bounds each connection count in a quota message, so that the sum over a whole roster fits into 32 bits.
const maxEncodedConnections = 1_000_000

func encodeQuotaMessage(n connquota.Message) []byte {
	var flags byte
	if n.WantsAnswer {
		flags |= quotaFlagWantsAnswer
	}
	if n.Report != nil {
		flags |= quotaFlagHasReport
	}
	b := slices.Concat([]byte{noteMessage, flags}, n.From[:], n.To[:])
	for _, stamp := range []connquota.ProcessTime{n.SentAt, n.AckedSentAt, n.ReportVersion} {
		b = binary.BigEndian.AppendUint64(b, uint64(stamp))
	}
	if n.Report != nil {
		b = appendQuotaReport(b, n.Report)
	}
	return b
}

func appendQuotaReport(b []byte, s *connquota.ClaimReport) []byte {
	b = binary.BigEndian.AppendUint64(b, s.GroupDigest)
	b = appendConnectionCount(b, s.GroupSlots)
	b = appendConnectionCount(b, s.DefaultClaim)
	b = binary.BigEndian.AppendUint32(b, uint32(len(s.ByServer)))
	for _, server := range slices.Sorted(maps.Keys(s.ByServer)) {
		b = appendText(b, server)
		b = appendConnectionCount(b, s.ByServer[server].Demand)
		b = appendConnectionCount(b, s.ByServer[server].Claim)
		b = appendConnectionCount(b, s.ByServer[server].ListenDemand)
		b = appendConnectionCount(b, s.ByServer[server].Reserved)
	}
	return b
}

func appendConnectionCount(b []byte, n int) []byte {
	return binary.BigEndian.AppendUint32(b, uint32(min(n, maxEncodedConnections)))
}

// decodeQuotaMessage parses a quota message. The result does not refer to b. Unknown flags and trailing bytes are ignored, because a later
// version may add them.
func decodeQuotaMessage(b []byte) (n connquota.Message, err error) {
	in := &input{b: b}
	kind, flags := in.u8(), in.u8()
	n.WantsAnswer = flags&quotaFlagWantsAnswer != 0
	copy(n.From[:], in.next(len(n.From)))
	copy(n.To[:], in.next(len(n.To)))
	for _, stamp := range []*connquota.ProcessTime{&n.SentAt, &n.AckedSentAt, &n.ReportVersion} {
		*stamp = connquota.ProcessTime(in.u64())
	}
	if flags&quotaFlagHasReport != 0 {
		n.Report = in.quotaReport()
	}
	hasValidStamps := n.AckedSentAt >= 0 && n.ReportVersion > 0 && n.ReportVersion <= n.SentAt
	if in.short || kind != noteMessage || !hasValidStamps {
		return connquota.Message{}, errors.New("shares of connections: cut off or out of range")
	}
	return n, nil
}

func (i *input) quotaReport() *connquota.ClaimReport {
	s := &connquota.ClaimReport{
		GroupDigest:  i.u64(),
		GroupSlots:   i.connectionCount(),
		DefaultClaim: i.connectionCount(),
		ByServer:     map[string]connquota.ServerClaim{},
	}
	for left := i.u32(); left > 0 && !i.short; left-- {
		server := i.longText()
		s.ByServer[server] = connquota.ServerClaim{
			Demand:       i.connectionCount(),
			Claim:        i.connectionCount(),
			ListenDemand: i.connectionCount(),
			Reserved:     i.connectionCount(),
		}
	}
	return s
}

func (i *input) connectionCount() int { return int(min(i.u32(), maxEncodedConnections)) }

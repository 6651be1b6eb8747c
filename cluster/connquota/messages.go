package connquota

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"fencepost/cluster/evidence"
)

// ProcessTime is a moment in the life of one process, counted from its start. 0 means never. The times of different processes are not
// comparable.
type ProcessTime = time.Duration

// ServerClaim says how many connections to one server a member wants (its demand), and how many it has or may open (its claim).
type ServerClaim struct {
	Demand, Claim int
	ListenDemand  int // the part of Demand that is for LISTEN
	// Reserved is how many slots the other members must leave to this member, whatever their own demand. It is 0 except in two cases:
	//
	//   - The member has an extra slot. Reserved is the totalSlots of the grant.
	//   - Clients have kept the member above its share for overQuotaGrace. Reserved is the number of its connections.
	Reserved int
}

// ClaimReport says, for all servers, how many connections a member wants and how many it has or may open. It also has the member's view of
// its group, which is the members that answer each other. It is immutable.
type ClaimReport struct {
	GroupDigest  uint64 // a digest of the members in the sender's group
	GroupSlots   int    // the group's part of the limit, by the sender's settings and roster
	ByServer     map[string]ServerClaim
	DefaultClaim int // the claim at each server that is not in ByServer
}

// anyServer is a server name that appears in no ClaimReport, so ForServer returns the default claim for it.
const anyServer = ""

// ForServer returns the member's demand and claim at a server. A server that is not in ByServer gets DefaultClaim.
func (s *ClaimReport) ForServer(server string) ServerClaim {
	if part, ok := s.ByServer[server]; ok {
		return part
	}
	return ServerClaim{Claim: s.DefaultClaim}
}

func (s *ClaimReport) equal(other *ClaimReport) bool {
	isSameGroup := s.GroupDigest == other.GroupDigest && s.GroupSlots == other.GroupSlots
	return isSameGroup && s.DefaultClaim == other.DefaultClaim && maps.Equal(s.ByServer, other.ByServer)
}

// Message carries one member's report and acknowledgement to another member.
type Message struct {
	From, To evidence.Boot
	SentAt   ProcessTime
	// AckedSentAt is the SentAt of the latest message that the sender has accepted from the receiver.
	AckedSentAt ProcessTime
	WantsAnswer bool
	// ReportVersion identifies the sender's current report. Report is nil if the receiver has already acknowledged that version.
	ReportVersion ProcessTime
	Report        *ClaimReport
}

// peer is the state of the message exchange with one other member.
type peer struct {
	Member
	report       *ClaimReport
	awaitsAnswer bool

	// reportVersion and sentAt come from the peer's latest message, and are on the peer's clock.
	reportVersion, sentAt ProcessTime

	// The remaining times are on this member's clock.
	ackedUpTo                  ProcessTime
	lastReceivedAt, lastSentAt ProcessTime
	unansweredSince            ProcessTime // 0 if the peer owes no answer
}

func (p *peer) isInGroup(now ProcessTime) bool {
	isOverdue := p.unansweredSince != 0 && now-p.unansweredSince >= answerTimeout
	return p.CanAnswer && !isOverdue
}

// hasClaimExpired reports whether a peer that no longer answers has been silent for claimExpiry, so that the connections it last claimed no
// longer count. A peer whose messages still arrive keeps its claim, even if it does not receive this member's messages.
func (p *peer) hasClaimExpired(now ProcessTime) bool {
	return now-max(p.unansweredSince, p.lastReceivedAt) >= claimExpiry
}

func (p *peer) expectAnswer(now ProcessTime) {
	if p.unansweredSince == 0 {
		p.unansweredSince = now
	}
}

func (l *Allocator) searchPeer(boot evidence.Boot) (index int, isFound bool) {
	return slices.BinarySearchFunc(l.peers, boot, func(p *peer, boot evidence.Boot) int { return bytes.Compare(p.Boot[:], boot[:]) })
}

func (l *Allocator) findPeer(boot evidence.Boot) *peer {
	if i, ok := l.searchPeer(boot); ok {
		return l.peers[i]
	}
	return nil
}

// syncPeers adds the members that have come, and forgets those that have left.
func (l *Allocator) syncPeers(now ProcessTime, others []Member) {
	peers := make([]*peer, len(others))
	for i, m := range others {
		p := l.findPeer(m.Boot)
		if p == nil {
			p = &peer{report: &ClaimReport{}}
		}
		if m.CanAnswer && !p.CanAnswer {
			p.unansweredSince = 0 // The peer may have claims that this member does not know, so increases wait for its answer.
			p.ackedUpTo = 0
		}
		if !m.CanAnswer {
			p.expectAnswer(now)
		}
		p.Member = m
		peers[i] = p
	}
	l.peers = peers
}

// Receive processes a message from another member. It ignores a message that is outdated, or whose sender the last Rebalance did not know.
// The sender repeats its report until it is acknowledged.
func (l *Allocator) Receive(at time.Time, n Message) {
	now := l.processTime(at)
	p := l.findPeer(n.From)
	isNews := p != nil && n.To == l.self && n.SentAt > p.sentAt
	if !isNews || n.AckedSentAt > now {
		return
	}
	p.awaitsAnswer = p.awaitsAnswer || n.WantsAnswer
	if n.Report != nil {
		p.report = n.Report
		p.reportVersion = n.ReportVersion
	}
	// An acknowledgement counts only together with the report that its sender had at that time. So if two members raise their claims at
	// once, at least one sees the other's increase.
	if n.ReportVersion != p.reportVersion {
		return
	}
	p.sentAt = n.SentAt
	p.ackedUpTo = n.AckedSentAt
	p.lastReceivedAt = now
	if n.AckedSentAt >= p.unansweredSince {
		p.unansweredSince = 0
	}
}

// dueMessages returns the messages to send now. An idle fleet sends nothing once all reports are acknowledged. Its members then have equal
// shares of the connection limit, which a network partition would not change.
func (l *Allocator) dueMessages(now ProcessTime, g *allocation) []Message {
	hasParts := func(s *ClaimReport) bool { return len(s.ByServer) > 0 }
	isActive := hasParts(l.report) || slices.ContainsFunc(g.peerReports, hasParts) || l.agreedAt != now
	var messages []Message
	for _, p := range l.peers {
		if !p.CanAnswer {
			continue
		}
		lacksReport := p.ackedUpTo < l.reportVersion
		isCheckDue := isActive && now-p.ackedUpTo >= heartbeatPeriod
		wantsAnswer := lacksReport || isCheckDue || p.unansweredSince != 0
		isTimeToAsk := p.isInGroup(now) || now-p.lastSentAt >= heartbeatPeriod
		if isDue := p.awaitsAnswer || wantsAnswer && isTimeToAsk; !isDue {
			continue
		}
		n := Message{From: l.self, To: p.Boot, SentAt: now, AckedSentAt: p.sentAt, WantsAnswer: wantsAnswer, ReportVersion: l.reportVersion}
		if lacksReport {
			n.Report = l.report
		}
		if wantsAnswer {
			p.expectAnswer(now)
		}
		p.awaitsAnswer = false
		p.lastSentAt = now
		messages = append(messages, n)
	}
	return messages
}

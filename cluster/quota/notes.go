package quota

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"fencepost/cluster/evidence"
)

// Stamp is a moment in the life of one process, counted from its start. 0 means never. Stamps of different processes are not compared.
type Stamp = time.Duration

// Part is a member's demand and claim at one server.
type Part struct {
	Demand, Claim int
	Listeners     int // the part of Demand that is for LISTEN
	// Kept is what the others must leave it, whatever their demand: the size of its turn, its unused quarter, or the number of its
	// connections if clients have kept it above its share for closingTime. Otherwise it is 0. Version 0.5 obeys it in all three cases.
	Kept int
}

// Statement is all that a member says of itself. It is immutable.
type Statement struct {
	Group   uint64 // a digest of its group
	Places  int    // the group's part of the limit, by this member's settings and roll
	Parts   map[string]Part
	Default int // its claim at each server that is not named
}

// anyServer is a name that no statement has.
const anyServer = ""

// At returns the member's part at a server.
func (s *Statement) At(server string) Part {
	if part, ok := s.Parts[server]; ok {
		return part
	}
	return Part{Claim: s.Default}
}

func (s *Statement) equal(other *Statement) bool {
	isSameGroup := s.Group == other.Group && s.Places == other.Places
	return isSameGroup && s.Default == other.Default && maps.Equal(s.Parts, other.Parts)
}

// Note is a message from one member to another.
type Note struct {
	From, To evidence.Boot
	SentAt   Stamp
	// Confirms is the SentAt of the latest note that the sender has from the receiver.
	Confirms    Stamp
	WantsAnswer bool
	// StatedAt identifies the sender's present statement. Statement is nil if the receiver has confirmed that one.
	StatedAt  Stamp
	Statement *Statement
}

// peer is the exchange of notes with another member.
type peer struct {
	Member
	statement    *Statement
	awaitsAnswer bool

	// These are of its latest note, by its own clock.
	statedAt, sentAt Stamp

	// These are by this member's clock.
	confirmed       Stamp
	heardAt, toldAt Stamp
	unansweredSince Stamp // 0 if it owes no answer
}

func (p *peer) isInGroup(now Stamp) bool {
	isOverdue := p.unansweredSince != 0 && now-p.unansweredSince >= answerTime
	return p.CanAnswer && !isOverdue
}

// isReleased is for a member outside the group. One that is heard, but does not hear this member, keeps its claim.
func (p *peer) isReleased(now Stamp) bool {
	return now-max(p.unansweredSince, p.heardAt) >= releaseTime
}

func (p *peer) expectAnswer(now Stamp) {
	if p.unansweredSince == 0 {
		p.unansweredSince = now
	}
}

func (l *Ledger) search(boot evidence.Boot) (index int, isFound bool) {
	return slices.BinarySearchFunc(l.peers, boot, func(p *peer, boot evidence.Boot) int { return bytes.Compare(p.Boot[:], boot[:]) })
}

func (l *Ledger) find(boot evidence.Boot) *peer {
	if i, ok := l.search(boot); ok {
		return l.peers[i]
	}
	return nil
}

// follow adds the members that have come, and forgets those that have left.
func (l *Ledger) follow(now Stamp, others []Member) {
	peers := make([]*peer, len(others))
	for i, m := range others {
		p := l.find(m.Boot)
		if p == nil {
			p = &peer{statement: &Statement{}}
		}
		if m.CanAnswer && !p.CanAnswer {
			p.unansweredSince = 0 // It may have claims that this member has not heard of, so rises wait for its answer.
			p.confirmed = 0
		}
		if !m.CanAnswer {
			p.expectAnswer(now)
		}
		p.Member = m
		peers[i] = p
	}
	l.peers = peers
}

// Hear takes in a note. It ignores one that is outdated, or from a member that the last Step did not know. The sender will repeat it.
func (l *Ledger) Hear(at time.Time, n Note) {
	now := l.stamp(at)
	p := l.find(n.From)
	isNews := p != nil && n.To == l.self && n.SentAt > p.sentAt
	if !isNews || n.Confirms > now {
		return
	}
	p.awaitsAnswer = p.awaitsAnswer || n.WantsAnswer
	if n.Statement != nil {
		p.statement, p.statedAt = n.Statement, n.StatedAt
	}
	// A confirmation counts only together with the claims that its sender had then. So of two members that rise at once, one sees the other.
	if n.StatedAt != p.statedAt {
		return
	}
	p.sentAt = n.SentAt
	p.confirmed = n.Confirms
	p.heardAt = now
	if n.Confirms >= p.unansweredSince {
		p.unansweredSince = 0
	}
}

// notes returns what is to be sent now. An idle fleet sends nothing: its shares are equal, so a partition would not change them.
func (l *Ledger) notes(now Stamp, g *group) []Note {
	hasParts := func(s *Statement) bool { return len(s.Parts) > 0 }
	isActive := hasParts(l.statement) || slices.ContainsFunc(g.others, hasParts) || l.agreedAt != now
	var notes []Note
	for _, p := range l.peers {
		if !p.CanAnswer {
			continue
		}
		lacksStatement := p.confirmed < l.statedAt
		isCheckDue := isActive && now-p.confirmed >= checkPeriod
		wantsAnswer := lacksStatement || isCheckDue || p.unansweredSince != 0
		isTimeToAsk := p.isInGroup(now) || now-p.toldAt >= checkPeriod
		if isDue := p.awaitsAnswer || wantsAnswer && isTimeToAsk; !isDue {
			continue
		}
		n := Note{From: l.self, To: p.Boot, SentAt: now, Confirms: p.sentAt, WantsAnswer: wantsAnswer, StatedAt: l.statedAt}
		if lacksStatement {
			n.Statement = l.statement
		}
		if wantsAnswer {
			p.expectAnswer(now)
		}
		p.awaitsAnswer = false
		p.toldAt = now
		notes = append(notes, n)
	}
	return notes
}

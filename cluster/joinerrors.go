package cluster

import (
	"cmp"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file diagnoses why processes cannot join each other. It only examines the errors of ordinary attempts to join, so the diagnosis
// sends nothing unencrypted.

// JoinFailure is why this member and another process cannot join each other.
type JoinFailure struct {
	Cause JoinFailureCause
	// Peer is the address or name that this member has tried to join, or the IP address from which a process has tried to join this member.
	Peer string
	// Name is the other fleet's name, for CauseFleetNameMismatch. Anybody who can reach the port can choose this text.
	Name string
}

// JoinFailureCause is the kind of a JoinFailure.
type JoinFailureCause string

// The causes.
const (
	CauseSecretKeyMismatch JoinFailureCause = "secret_key" // The peer has this fleet's name but another key, or only one side has a key.
	CauseFleetNameMismatch JoinFailureCause = "name"       // The peer has connected with the name of another fleet.
	CauseNotAMember        JoinFailureCause = "not ours"   // The peer accepts connections, but does not answer as a member of this fleet.
	CauseUnresolvedName    JoinFailureCause = "no address" // The name in join cannot be resolved.
)

const (
	// joinFailureTTL covers two rounds of attempts to join.
	joinFailureTTL  = 2*relookup + 5*time.Second
	maxJoinFailures = 32
)

// keyErrorPattern matches memberlist's errors about a wrong or missing key. memberlist checks the fleet's name before the key, so a port
// scanner or a health check never causes these errors.
const keyErrorPattern = `(?:no installed keys could decrypt|remote state is encrypted and|encryption is configured but)`

var joinFailurePatterns = []struct {
	cause   JoinFailureCause
	pattern *regexp.Regexp
}{
	{CauseSecretKeyMismatch, regexp.MustCompile(`^failed to join (?P<peer>\S+): (?:no installed keys|remote state is encrypted and)`)},
	{CauseSecretKeyMismatch, regexp.MustCompile(`^failed to receive: ` + keyErrorPattern + `.* from=(?P<peer>\S+):\d+$`)},
	{CauseFleetNameMismatch, regexp.MustCompile(`^discarding stream with unacceptable label "(?P<name>[^"\\]+)": from=(?P<peer>\S+):\d+$`)},
	{CauseNotAMember, regexp.MustCompile(`^failed to join (?P<peer>\S+): .*(?:EOF|connection reset|broken pipe|encryption is configured but)`)},
}

// recentJoinFailures remembers each join failure for joinFailureTTL. It is safe for concurrent use.
type recentJoinFailures struct {
	mu   sync.Mutex // guards seen; nothing blocks while it is held
	seen map[JoinFailure]joinFailureOccurrence
}

type joinFailureOccurrence struct {
	last time.Time
	// isRepeated is true if the failure was seen more than once. That distinguishes a member, which keeps trying, from an accident.
	isRepeated bool
}

func (all *recentJoinFailures) recordLogLine(now time.Time, line string) {
	for _, known := range joinFailurePatterns {
		match := known.pattern.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		o := JoinFailure{Cause: known.cause, Peer: match[known.pattern.SubexpIndex("peer")]}
		if o.Cause == CauseFleetNameMismatch {
			o.Name = match[known.pattern.SubexpIndex("name")]
		}
		all.record(now, o)
		return
	}
}

func (all *recentJoinFailures) record(now time.Time, o JoinFailure) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.expire(now)
	_, isKnown := all.seen[o]
	if isKnown || len(all.seen) < maxJoinFailures {
		all.seen[o] = joinFailureOccurrence{last: now, isRepeated: isKnown}
	}
}

func (all *recentJoinFailures) expire(now time.Time) {
	maps.DeleteFunc(all.seen, func(_ JoinFailure, s joinFailureOccurrence) bool { return now.Sub(s.last) > joinFailureTTL })
}

// forgetAddress forgets the failures of the member at addr, which has joined after all.
func (all *recentJoinFailures) forgetAddress(addr netip.AddrPort) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.seen, func(o JoinFailure, _ joinFailureOccurrence) bool { return o.MatchesAddress(addr.String()) })
}

// PeerIsInSomeFleet reports whether the peer has shown that it is a member of some fleet.
func (o JoinFailure) PeerIsInSomeFleet() bool {
	return o.Cause == CauseSecretKeyMismatch || o.Cause == CauseFleetNameMismatch
}

// MatchesAddress reports whether the other process of this failure, o.Peer, may be the one whose fleet address is addr. A Peer without a
// port matches any port.
func (o JoinFailure) MatchesAddress(addr string) bool {
	return addr == o.Peer || strings.HasPrefix(addr, o.Peer+":")
}

// WhyReplacementCannotJoin returns why the process that now runs at a former member's address cannot join, or "".
func (d *Description) WhyReplacementCannotJoin(m *MemberRow) JoinFailureCause {
	for _, o := range d.Obstacles {
		if m.State != Alive && o.PeerIsInSomeFleet() && o.MatchesAddress(m.Address) {
			return o.Cause
		}
	}
	return ""
}

// listRepeated returns the recent failures that were seen more than once, sorted by peer. It leaves out a failure with a bare IP address if
// the same failure is also known with a port.
func (all *recentJoinFailures) listRepeated(now time.Time) (found []JoinFailure) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.expire(now)
	var repeated []JoinFailure
	for o, s := range all.seen {
		if s.isRepeated {
			repeated = append(repeated, o)
		}
	}
	for _, o := range repeated {
		isMoreExact := func(other JoinFailure) bool {
			return other.Cause == o.Cause && other.Peer != o.Peer && o.MatchesAddress(other.Peer)
		}
		if !slices.ContainsFunc(repeated, isMoreExact) {
			found = append(found, o)
		}
	}
	slices.SortFunc(found, func(a, b JoinFailure) int { return cmp.Or(cmp.Compare(a.Peer, b.Peer), cmp.Compare(a.Cause, b.Cause)) })
	return found
}

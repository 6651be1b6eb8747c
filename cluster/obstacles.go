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

// This file tells why processes cannot join each other. It only reads memberlist's errors, so nothing is sent in the clear for it.

// Obstacle is why this member and another process cannot join each other.
type Obstacle struct {
	Cause ObstacleCause
	// Peer is the address or name that this member has tried, or the IP address from which a process has tried this member.
	Peer string
	// Name is that of the other fleet, for OtherName. Anybody who reaches the port can choose it.
	Name string
}

// ObstacleCause is the kind of an Obstacle.
type ObstacleCause string

// The causes.
const (
	OtherKey  ObstacleCause = "secret_key" // It knows this fleet's name, and has another key, or only one side has a key.
	OtherName ObstacleCause = "name"       // It has called with the name of another fleet.
	NotOurs   ObstacleCause = "not ours"   // It takes our connections, and does not answer as a member of this fleet.
	NoAddress ObstacleCause = "no address" // The name in join cannot be resolved.
)

const (
	// obstacleLasts covers two rounds of attempts to join.
	obstacleLasts = 2*relookup + 5*time.Second
	maxObstacles  = 32
)

// The fleet's name is checked before the key, so a port scanner or a health check never gets as far as keyError.
const keyError = `(?:no installed keys could decrypt|remote state is encrypted and|encryption is configured but)`

var obstacleLines = []struct {
	cause   ObstacleCause
	pattern *regexp.Regexp
}{
	{OtherKey, regexp.MustCompile(`^failed to join (?P<peer>\S+): (?:no installed keys|remote state is encrypted and)`)},
	{OtherKey, regexp.MustCompile(`^failed to receive: ` + keyError + `.* from=(?P<peer>\S+):\d+$`)},
	{OtherName, regexp.MustCompile(`^discarding stream with unacceptable label "(?P<name>[^"\\]+)": from=(?P<peer>\S+):\d+$`)},
	{NotOurs, regexp.MustCompile(`^failed to join (?P<peer>\S+): .*(?:EOF|connection reset|broken pipe|encryption is configured but)`)},
}

// obstacles are the recent ones. They may be used on any goroutine.
type obstacles struct {
	mu   sync.Mutex // guards seen; nothing blocks while it is held
	seen map[Obstacle]sighting
}

type sighting struct {
	last time.Time
	// isRepeated tells a member, which keeps trying, from an accident.
	isRepeated bool
}

func (all *obstacles) noteLine(now time.Time, line string) {
	for _, known := range obstacleLines {
		match := known.pattern.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		o := Obstacle{Cause: known.cause, Peer: match[known.pattern.SubexpIndex("peer")]}
		if o.Cause == OtherName {
			o.Name = match[known.pattern.SubexpIndex("name")]
		}
		all.note(now, o)
		return
	}
}

func (all *obstacles) note(now time.Time, o Obstacle) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.expire(now)
	_, isKnown := all.seen[o]
	if isKnown || len(all.seen) < maxObstacles {
		all.seen[o] = sighting{last: now, isRepeated: isKnown}
	}
}

func (all *obstacles) expire(now time.Time) {
	maps.DeleteFunc(all.seen, func(_ Obstacle, s sighting) bool { return now.Sub(s.last) > obstacleLasts })
}

// overcome forgets what has kept out a member that has now joined.
func (all *obstacles) overcome(addr netip.AddrPort) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.seen, func(o Obstacle, _ sighting) bool { return o.IsAt(addr.String()) })
}

// IsOfMember reports whether the peer has shown that it is a member of some fleet.
func (o Obstacle) IsOfMember() bool { return o.Cause == OtherKey || o.Cause == OtherName }

// IsAt reports whether the peer can be the process with this fleet address.
func (o Obstacle) IsAt(addr string) bool {
	return addr == o.Peer || strings.HasPrefix(addr, o.Peer+":")
}

// KeptOutBy returns why the process that now runs at a former member's address cannot join, or "".
func (d *Description) KeptOutBy(m *MemberRow) ObstacleCause {
	for _, o := range d.Obstacles {
		if m.State != Alive && o.IsOfMember() && o.IsAt(m.Address) {
			return o.Cause
		}
	}
	return ""
}

// current leaves out a bare IP address if the same obstacle is known with its port.
func (all *obstacles) current(now time.Time) (found []Obstacle) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.expire(now)
	var repeated []Obstacle
	for o, s := range all.seen {
		if s.isRepeated {
			repeated = append(repeated, o)
		}
	}
	for _, o := range repeated {
		isMoreExact := func(other Obstacle) bool { return other.Cause == o.Cause && other.Peer != o.Peer && o.IsAt(other.Peer) }
		if !slices.ContainsFunc(repeated, isMoreExact) {
			found = append(found, o)
		}
	}
	slices.SortFunc(found, func(a, b Obstacle) int { return cmp.Or(cmp.Compare(a.Peer, b.Peer), cmp.Compare(a.Cause, b.Cause)) })
	return found
}

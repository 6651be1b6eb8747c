// Package election chooses the primary of a shard from what its monitors and backends observed. It is pure: events in,
// effects out; the shard actor executes the effects.
//
//	(start, FORGET, a new host) --> waiting --all answered or failed, or first_wait has passed--> nobody
//	nobody  --one server proven, or electable, to which there is no objection--> elected
//	elected --objection: demoted, below the floor, another cluster, its role, no longer a host, FORGET, a source (see Sources)--> nobody
//	elected --objection where timelines cannot decide: its name has moved, another was promoted (replacedwithouttimeline.go)--> nobody, or that one
//	elected --two servers proven on one timeline, on_two_writers = refuse--> nobody
//	elected --another member of the fleet has had another server on its timeline for longer--> nobody, or that one
//	elected --another cluster has the better claim, by this member's hosts or by its fleet (detectwrongcluster.go)--> nobody
//	nobody  --a promoted server while the old primary takes writes (package promotionhold), or a copy (banrivalwriters.go)--> nobody: held
//	elected --doubted, its address gone or silent for unhealthy_after, and one other server proven--> elected (that one)
//	elected: proven --evidence expires, late, lost, failed, hint--> in doubt --proof asked for after that--> proven
//
// The floor is the highest timeline on which a host of the shard was seen out of recovery, or to which one went over in recovery,
// because it follows a server that was promoted and is not listed or not reached. Since it rises before anybody
// is elected, all hosts to which there is no objection are on the floor itself, and the highest timeline wins. A host
// that is elected anew must be proven, or in doubt by no more than lateness or a hint; who is elected stays through any
// doubt. Doubt takes nothing away, but every write grant then needs a fence, and each fence is evidence.
//
// After a start or a standstill, a writable server also waits up to unhealthy_after for hosts that may have been promoted, unless somebody
// vouches for it (firstelection.go).
//
// A server with several addresses is elected at the one that it had last; if that refuses connects, the others wait first_wait for it (stickyaddress.go).
//
// Connections to one address may end at different servers. The newest one is believed: an answer on an older one that shows
// another writer, or another server in another role, is no evidence.
//
// A shard's only server counts as writable once it has been read-only for unhealthy_after. So does a primary whose other hosts are all its
// standbys, once it has been read-only for query_wait_timeout, unless a switchover is announced (toleratereadonlyprimary.go). A primary that
// was served in this way contests a promotion as a writable one does.
//
// The identifier is what all hosts that answer agree on. While they disagree nobody is elected.
//
// Only FORGET, or another identifier in the settings, takes the identifier or the floor back (floor.go).
//
// Whatever is not known counts against a host: no identifier, no timeline, an answer with impossible times, two writers
// with none of them elected before.
package election

import (
	"fmt"
	"time"

	"fencepost/actors/shard/promotionhold"
	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// TwoWriters is what is done when two servers are proven writable on one timeline.
type TwoWriters uint8

// The policies.
const (
	Sitting TwoWriters = iota // the elected one stays; with none elected nobody is
	Refuse                    // nobody is elected
)

func (t TwoWriters) String() string {
	switch t {
	case Sitting:
		return "sitting"
	case Refuse:
		return "refuse"
	}
	return fmt.Sprintf("invalid(%d)", uint8(t))
}

// Config are the settings.
type Config struct {
	TTL            time.Duration // how long evidence is proof (evidence_ttl); zero: not at all, nobody is ever elected
	UnhealthyAfter time.Duration // silence after which a doubted primary yields to another one on its timeline
	FirstWait      time.Duration // how long the first election waits for hosts that have neither answered nor failed
	TwoWriters     TwoWriters
	OnPromotion    PromotionPolicy
	SystemID       uint64 // of the shard's cluster (system_identifier); 0: learnt
	// LongestClientWait is the longest query_wait_timeout of the shard's pools. Zero means that some clients wait without a limit.
	LongestClientWait time.Duration
}

// Defaults are the settings where none are given.
func Defaults() Config {
	return Config{TTL: 3 * time.Second, UnhealthyAfter: 10 * time.Second, FirstWait: time.Second}
}

// View is what the shard has decided. It is immutable.
type View struct {
	Epoch   uint64
	Elected role.Host // "": nobody
	Floor   role.Floor
	Own     uint32     // the timeline of Floor as far as this process saw it itself
	Claim   FloorClaim // the highest one of other members
	Seen    time.Time  // when a host was last seen out of recovery on Own; zero: not known
	Seat    uint64     // of Elected, by which a fleet orders its members' primaries (evidence.Seat); 0: nobody is elected
	Why     string     // what led to this view
	Since   time.Time  // when Elected became what it is
	// Evidence on which Elected was chosen, or which it had when the floor rose or the server at its address changed. Asked is zero if
	// nobody is elected, or without evidence (role any).
	Evidence role.Observation
}

func (v View) String() string {
	elected := string(v.Elected)
	if elected == "" {
		elected = "nobody"
	}
	return fmt.Sprintf("epoch %d elected %s floor %d/%d/%d", v.Epoch, elected, v.Floor.SystemID, v.Floor.Generation, v.Floor.Timeline)
}

// Machine is the election of one shard.
type Machine struct {
	cfg        Config
	hosts      shardHosts
	record     shardstate.Record
	seen       time.Time  // record.Floor.Seen by the monotonic clock
	claim      FloorClaim // the highest one of other members about the cluster of floor
	dissent    string     // which hosts belong to different clusters while the identifier is not known
	elected    *host
	last       role.Host // elected last, in this generation
	view       View
	now        time.Time
	waitUntil  time.Time // the first election waits for hosts that have not answered
	retryUntil time.Time // after a standstill it waits for hosts that have failed, too
	began      time.Time // the last FORGET or restart: what was asked for before it may be about another generation
	inDoubt    bool      // Doubt was said of the elected host
	conflict   Conflict
	seats      seats
	route      stickyAddress
	lineage    primaryLineage
	sources    *Sources
	first      firstElection

	contest   promotionhold.PendingPromotion
	described promotionhold.ShardSnapshot // see shard
	floorHost role.Host                   // the first host that was seen out of recovery on this process's own floor
	standing  identityConfidence
	held      WriteHoldStatus // as emitted last

	// accepted is the server that an operator has chosen with ACCEPT, until the next election or FORGET.
	accepted WritableServerID
	// replacement is set when a copy's bar is lifted, until the next election.
	replacement pendingReplacement
	// standbysSinceWithdrawal are the start times of the servers that were seen in recovery while a server was withdrawn.
	standbysSinceWithdrawal []time.Time

	started     time.Time
	askingSince time.Time // the start, or when all evidence was dropped last
	// awaitsFleet is set until the other members have been heard. They may know that a server is a copy, so the floor does not rise and
	// nobody is elected anew before that.
	awaitsFleet bool
	// isPaused is Observed.IsPaused of the last answer.
	isPaused bool

	// Of the step being made.
	effects []Effect
	reasons []string
	rose    bool // doubt about the elected host
	lately  bool // only by lateness: the probe is under way
}

// Last is the evidence that a Machine leaves to the next one when the shard's actor is restarted. The zero value is none.
type Last struct {
	// View has a primary that stays, in doubt, if it is still in the list.
	View View
	// Answers are the result of Named. A host that cannot answer after the restart so still contradicts the others.
	Answers []role.Observation
}

// WhyStarted is View.Why until the first election.
const WhyStarted = "started"

// New starts an election that has learnt a record, as by Learnt. The effects of that come with those of the first Step.
func New(now time.Time, cfg Config, hosts []HostConfig, record shardstate.Record, last Last) *Machine {
	m := &Machine{cfg: cfg, view: last.View, now: now, sources: &Sources{}, started: now, askingSince: now}
	m.first.isPending = true
	// A shard that replaces another gets the answers on that one's connections, which may have been asked for before a FORGET.
	m.began = shardstate.ToProcessClock(now, record.ForgetAt)
	if m.view.Since.IsZero() {
		m.view.Since = now
	}
	m.replaceHosts(hosts)
	m.mergeRecord(Learnt{Record: record, IsEarlier: true})
	m.reasons = nil
	if last.View.Epoch > 0 {
		m.began = now
		if last.View.Floor.SystemID == m.record.SystemID {
			m.claim = last.View.Claim
		}
		m.restore(last.View)
	}
	m.reason(WhyStarted)
	m.settle()
	m.hosts.keepNamed(last.Answers)
	return m
}

// restore seats the primary of the last view again, in doubt.
func (m *Machine) restore(last View) {
	h := m.findHost(last.Elected)
	if h == nil || last.Evidence.Host != h.Host || last.Floor.Generation != m.record.Generation {
		return
	}
	h.lastIdentified = last.Evidence
	h.rec.Observe(last.Evidence.Asked, m.cfg.TTL, last.Evidence)
	h.rec.Doubt(m.now, "the shard was restarted")
	h.rec.Hear(m.now)
	m.elect(h, string(h.Host)+" was elected before the restart")
	m.seats.own = last.Seat
}

// Step takes one event in, after it has drawn the conclusions of the time that has passed since the last one: what comes
// out does not depend on whether Ticks came in time. The effects belong to the caller. Time never runs backwards: a now
// before the last one is taken for the last one.
func (m *Machine) Step(now time.Time, ev Event) []Effect {
	if now.After(m.now) {
		m.now = now
	}
	m.settle()
	m.apply(ev)
	m.settle()
	m.recordReadOnlyService()
	m.updateRecord()
	effects := m.effects
	m.effects = nil
	return effects
}

func (m *Machine) apply(ev Event) {
	switch e := ev.(type) {
	case Observed:
		m.contest.Lossless = e.Lossless
		m.isPaused = e.IsPaused
		m.observed(e.Observation)
	case Late:
		m.on(e.Host, "late probe", func(h *host) {
			h.unansweredAt = m.now
			h.markUnreachable(m.now)
			m.lately = h.rec.Late(m.now, m.cfg.TTL) && h == m.elected
		})
	case Lost:
		if !e.Expected {
			m.on(e.Host, "loss", func(h *host) { h.rec.Fail(m.at(e.At), "a connection to it was lost") })
		}
	case Refused:
		m.on(e.Host, "refused connect", func(h *host) { m.refused(h, e) })
	case Failed:
		m.on(e.Host, "failure", func(h *host) {
			mayStillAnswer := m.now.Before(m.retryUntil) || e.IsRejection && m.now.Before(m.waitUntil)
			h.wasProbed = h.wasProbed || !mayStillAnswer
			h.isPortClosed = false
			// A server that was out of reach may have come back as a standby with other rules for logins.
			hasRunThroughout := h.rejectsMonitor || (h.unreachableSince.IsZero() && !h.lastIdentified.Asked.IsZero())
			h.rejectsMonitor = e.IsFull || (e.IsUnauthorized && hasRunThroughout)
			h.hasNoAddress = e.HasNoAddress
			h.unansweredAt = m.at(e.At)
			h.markUnreachable(m.at(e.At))
			h.rec.Fail(m.at(e.At), e.Why)
		})
	case Heard:
		m.on(e.Host, "sign of life", func(h *host) { h.rec.Hear(m.at(e.At)) })
	case Hint:
		m.on(e.Host, "hint", func(h *host) { h.rec.Doubt(m.at(e.At), e.Why) })
	case AddressGone:
		m.on(e.Host, "address", func(h *host) { h.leftDNS = true; h.addFormerName(m.now, h.Name) })
	case AddressBack:
		m.on(e.Host, "address", func(h *host) { h.leftDNS = false; h.dropRegainedNames() })
	case Hosts:
		m.replaceHosts(e.List)
	case Forget:
		m.applyForget(e)
	case TakeOver:
		m.adoptGeneration(e.Generation)
	case StoodStill:
		m.stoodStill(e.For)
		if e.HasPeers {
			m.standing.standstillEndedAt = m.now
		}
	case Seat:
		m.seats.learn(e, m.elected)
	case Vouched:
		m.first.predecessors = append(m.first.predecessors, e)
	case PeerServesReadOnly:
		m.recordReadOnlyServiceOfPeer(e)
	case LacksCommits:
		m.handleLacksCommits(e)
	case PeerObjects:
		m.handlePeerObjection(e)
	case FleetAgrees:
		m.handleFleetAgrees()
	case YieldOver:
		m.handleYieldOver()
	case AwaitFleet:
		m.awaitsFleet = true
	case FleetHeard:
		m.awaitsFleet = false
	case Accept:
		m.applyAccept(e.Host)
	case Learnt:
		m.mergeRecord(e)
	case FloorClaim:
		m.applyFloorClaim(e)
	case Configure:
		m.configure(e.Config)
	case Consult:
		m.sources = e.Sources
		m.sources.configure(e.Config)
		m.sources.restoreNotice(m)
	case Told:
		m.sources.told(m, e)
	case SourceFailed:
		m.sources.failed(m, e)
	case Tick:
	default:
		m.bug("unknown event %v", ev)
		if m.elected != nil {
			m.on(m.elected.Host, "", func(h *host) { h.rec.Doubt(m.now, "an event that cannot happen") })
		}
	}
}

func (m *Machine) emit(e Effect)               { m.effects = append(m.effects, e) }
func (m *Machine) bug(format string, a ...any) { m.emit(Bug{fmt.Sprintf(format, a...)}) }
func (m *Machine) reason(format string, a ...any) {
	m.reasons = append(m.reasons, fmt.Sprintf(format, a...))
}

// at is when something happened: now if it is not known, and never later than now.
func (m *Machine) at(t time.Time) time.Time {
	if t.IsZero() || t.After(m.now) {
		return m.now
	}
	return t
}

// on applies f to a host and says what that did to its evidence.
func (m *Machine) on(name role.Host, what string, f func(*host)) {
	h := m.findHost(name)
	if h == nil {
		m.emit(Stale{name, what + " of a host that is not in the list"})
		return
	}
	before, doubt := h.rec.Strength(m.now, m.cfg.TTL), h.rec.Doubts()
	f(h)
	after := h.rec.Strength(m.now, m.cfg.TTL)
	if after == role.Demoted && (before == role.Proven || before == role.Doubted) {
		f, cause, _ := h.rec.Demotion()
		m.emit(Demoted{h.Host, cause, f.Why})
	}
	if d := h.rec.Doubts(); h == m.elected && d != doubt {
		m.rose = true
	}
}

// View is the present decision.
func (m *Machine) View() View { return m.view }

// InDoubt reports whether every write grant on the elected host needs a fence, and why. Somebody may have raised doubt
// before telling: if this is false after the step that took the word in, that doubt is over.
func (m *Machine) InDoubt() (why string, doubted bool) {
	if !m.inDoubt {
		return "", false
	}
	return m.elected.rec.Why(m.now, m.cfg.TTL), true
}

// Proved is when what proves the elected host was asked for; false if nobody is elected or the host is in doubt.
func (m *Machine) Proved() (asked time.Time, ok bool) {
	if m.elected == nil || m.inDoubt || m.elected.Role == RoleAny {
		return time.Time{}, false
	}
	return m.elected.rec.Evidence().Asked, true
}

package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// Timelines say which of two writers is the later one. Copies of a server share theirs, and Aurora has none. The objections here
// stand in for them; like all others they elect nobody.

const (
	// leftFor is how long an address has to stay out of its name. Caches give the old and the new answer by turns until the old one has
	// expired, which takes 5 s at Aurora's endpoints; by then the name has been looked up again, too.
	leftFor = 6 * time.Second
	// answerWithin is how long a writer has to answer when a server that may be another cluster's was promoted.
	answerWithin = 200 * time.Millisecond
)

// departure is a name that does not lead to a host any more.
type departure struct {
	name string
	at   time.Time
}

// overtaking is the promotion of another server while a host without timelines was writable; zero: none.
type overtaking struct {
	by        role.Host
	started   time.Time // of the server that was overtaken: Aurora restarts an instance to change its role
	seen, due time.Time
}

// succeeded says why a host has had its time as the primary, or never had one; "" if nothing does.
func succeeded(m *Machine, h *host) string {
	for _, left := range h.left {
		if heir := m.hosts.heir(m.now, m.cfg.TTL, h, left); heir != nil {
			return fmt.Sprintf("the name %s no longer resolves to it, but to another writable server, %s", left.name, heir.Host)
		}
	}
	switch {
	case h.overtaken(m.now):
		return fmt.Sprintf("%s was promoted after it", h.overtaking.by)
	case m.lineage.cloned(h):
		return fmt.Sprintf("its instance %q is not in the last primary's cluster", h.rec.Evidence().Roster.Self)
	}
	return ""
}

// heir is the writable server to which a name has moved from the host, unless timelines decide between the two; nil for none. That of
// another cluster is never elected, but it does not leave the writes where nobody expects them any more.
func (l hosts) heir(now time.Time, ttl time.Duration, h *host, left departure) *host {
	if now.Before(left.at.Add(leftFor)) {
		return nil
	}
	was := h.rec.Evidence()
	for _, other := range l {
		o := other.rec.Last()
		writes := o.Verdict == role.Writable && o.Lacks() == "" && o.Asked.After(other.rec.Failure().At) && now.Before(o.Asked.Add(ttl))
		if other != h && other.votes() && other.called(left.name) && writes && !o.SameServer(was) && (other.foreign || o.Timeline == was.Timeline) {
			return other
		}
	}
	return nil
}

func (h *host) called(name string) bool { return slices.Contains(h.names, name) }

// rename takes in that the host had these names before the present list, in which another name may have kept it.
func (h *host) rename(now time.Time, before []string) {
	for _, name := range before {
		if !h.called(name) {
			h.leave(now, name)
		}
	}
}

func (h *host) leave(now time.Time, name string) {
	if name != "" && !slices.ContainsFunc(h.left, func(d departure) bool { return d.name == name }) {
		h.left = append(h.left, departure{name, now})
	}
}

// rejoin takes back the departures from names that lead to the host again. One that is gone is listed under its last name all the same.
func (h *host) rejoin() {
	h.left = slices.DeleteFunc(h.left, func(d departure) bool { return !h.gone && h.called(d.name) })
}

// notePromotion follows the role of a server without timelines. Its promotion overtakes the other writers: at once those that it lists
// as instances of its cluster, which has one writer; the others unless they answer. They may live on beside a detached secondary of
// a global database.
func notePromotion(m *Machine, h *host, o role.Observation) {
	switch {
	case !o.NoTimelines, o.Asked.Before(h.rec.Last().Asked):
		return
	case o.Verdict == role.InRecovery:
		h.standby, h.overtaking = true, overtaking{}
		return
	case o.Asked.After(h.overtaking.seen) && m.now.Before(h.overtaking.due):
		h.overtaking = overtaking{}
	}
	if o.Verdict != role.Writable || !h.standby {
		return
	}
	h.standby, h.promoted = false, true
	for _, other := range m.hosts {
		was := other.rec.Evidence()
		if other == h || !h.votes() || !was.NoTimelines || was.SameServer(o) || was.SystemID != o.SystemID || other.standby || other.overtaken(m.now) {
			continue
		}
		other.overtaking = overtaking{h.Host, was.Started, m.now, m.now.Add(answerWithin)}
		if was.Roster.Self != o.Roster.Self && o.Roster.Lists(was.Roster.Self) {
			other.overtaking.due = m.now
		}
		m.on(other.Host, "", func(other *host) { other.rec.Doubt(m.now, string(h.Host)+" was promoted") })
	}
}

func (h *host) overtaken(now time.Time) bool {
	t := h.overtaking
	return t.by != "" && !now.Before(t.due) && t.started.Equal(h.rec.Evidence().Started)
}

// cloned reports whether a writer has nothing in common with the last primary but the system identifier, which a clone inherits: no
// instance and no name, and it was not seen as a standby.
func (last lineage) cloned(h *host) bool {
	own := h.rec.Evidence().Roster
	return last.roster.Self != "" && own.Self != "" && !h.promoted && !last.roster.Lists(own.Self) && !own.Lists(last.roster.Self) &&
		last.host != h.Host && !slices.ContainsFunc(last.names, h.called)
}

// lineage is what the last primary said of its cluster, and how it was reached.
type lineage struct {
	roster role.Roster
	host   role.Host
	names  []string
}

func (h *host) lineage() lineage {
	l := lineage{h.rec.Evidence().Roster, h.Host, slices.Clip(h.names)}
	for _, d := range h.left {
		l.names = append(l.names, d.name)
	}
	return l
}

// nameMovedTo reports whether a name of the last primary now leads to the host instead. A name that has led to both at once does not
// count: a service drops the address of a server that merely restarts.
func (m *Machine) nameMovedTo(h *host) bool {
	if h.sharedName || h.Host == m.lineage.host {
		return false
	}
	old := m.find(m.lineage.host)
	return slices.ContainsFunc(m.lineage.names, func(name string) bool {
		leadsToOld := old != nil && !old.gone && old.called(name)
		return name != "" && h.called(name) && !leadsToOld
	})
}

// noteSharedNames marks the hosts that a name of the elected host leads to as well.
func (m *Machine) noteSharedNames() {
	if m.elected.gone {
		return
	}
	for _, h := range m.hosts {
		if h != m.elected && slices.ContainsFunc(m.elected.names, h.called) {
			h.sharedName = true
		}
	}
}

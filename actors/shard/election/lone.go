package election

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// Providers make a server read-only when its disk fills, and its users have to delete something. Where a shard has no other server, and
// no switchover can be taking so long, a refusal helps nobody: the server is elected, and its own errors speak.

// noteReadOnly keeps since when a host has been read-only by its own settings. Only a probe ends that: a pool's role or a client may
// have turned the setting off for itself.
func (h *host) noteReadOnly(o role.Observation) {
	switch {
	case o.Verdict == role.ReadOnly && h.readOnly.IsZero():
		h.readOnly = o.Asked
	case o.Verdict == role.InRecovery, o.Verdict == role.Writable && o.Source == role.Probe && o.Asked.After(h.readOnly):
		h.readOnly = time.Time{}
	}
}

// tolerated reports whether a host counts as writable while it is read-only.
func tolerated(m *Machine, h *host) bool {
	return !h.readOnly.IsZero() && !m.now.Before(h.readOnly.Add(m.cfg.UnhealthyAfter)) && m.hosts.only(h)
}

// only reports whether the shard has no server but h's. A name may have addresses at which nobody listens, as localhost has.
func (l hosts) only(h *host) bool {
	return !slices.ContainsFunc(l, func(other *host) bool {
		last := other.rec.Last()
		unused := last.Asked.IsZero() && other.Name != "" && other.Name == h.Name
		return other != h && !unused && !last.SameServer(h.rec.Last())
	})
}

// reader reports whether a host would be elected if it were not read-only by its own settings, while nobody is.
func reader(m *Machine, h *host) bool {
	o := h.rec.Last()
	return m.elected == nil && !m.Waiting() && o.Verdict == role.ReadOnly && h.rec.Failure().At.Before(o.Asked) && m.hosts.electable(h) &&
		o.SystemID == m.record.SystemID && o.Timeline >= m.bar() && m.sources.objection(h) == ""
}

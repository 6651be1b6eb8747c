package election

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// What the oracle knows of the rules in replacedwithouttimeline.go and toleratereadonlyprimary.go.

// pastFacts outlast a standstill.
type pastFacts struct {
	readOnly time.Time // the first of the answers that said so
	standby  bool      // by its last answer without timelines that was not read-only
	passed   []passing
	left     time.Time
}

// passing is another host's promotion, and the server that it may have overtaken.
type passing struct{ at, started time.Time }

// recall notes an answer that is believed, and reports whether a read-only one counts as writable.
func (o *oracle) recall(f *facts, ob role.Observation) (tolerated bool) {
	if id := o.view.Floor.SystemID; id != 0 && ob.SystemID != 0 && ob.SystemID != id {
		if r, _ := o.role(ob.Host); r != RoleAny {
			if !ob.Asked.Before(f.last.Asked) {
				f.last = ob
			}
			return false
		}
	}
	latest := !ob.Asked.Before(f.last.Asked)
	if ob.NoTimelines && latest && ob.Verdict == role.Writable && f.standby {
		for _, other := range o.facts {
			if p := other.latest(ob.SystemID); other != f && p.NoTimelines {
				other.passed, other.late = append(other.passed, passing{o.now, p.Started}), append(other.late, o.now)
			}
		}
	}
	if ob.NoTimelines && latest && (ob.Verdict == role.InRecovery || ob.Verdict == role.Writable) {
		if f.standby = ob.Verdict == role.InRecovery; f.standby {
			f.passed = nil
		}
	}
	switch {
	case ob.Verdict == role.ReadOnly && f.readOnly.IsZero():
		f.readOnly = ob.Asked
	case ob.Verdict == role.InRecovery, ob.Verdict == role.Writable && ob.Source == role.Probe && ob.Asked.After(f.readOnly):
		f.readOnly = time.Time{}
	}
	tolerated = ob.Verdict == role.ReadOnly && (f.readOnlyEvidence(o.view.Floor) != nil || o.tolerates(ob, o.view.Floor))
	if latest {
		f.last = ob
	}
	return tolerated
}

// tolerates reports whether a read-only answer counts as writable.
func (o *oracle) tolerates(ob role.Observation, floor role.Floor) bool {
	f := o.facts[ob.Host]
	if f == nil {
		return false
	}
	lasted := o.now.Sub(f.readOnly)
	if o.alone(ob.Host) {
		return lasted >= o.cfg.UnhealthyAfter
	}
	if o.cfg.LongestClientWait == 0 || lasted < o.cfg.LongestClientWait || ob.Timeline < floor.Timeline {
		return false
	}
	goesOn := !f.newest().IsZero() && !f.demoted(f.newest(), floor.SystemID)
	if o.isPaused && !goesOn {
		return false
	}
	return !slices.ContainsFunc(o.list, func(c HostConfig) bool {
		other := o.facts[c.Host]
		last := other.last
		isRejected := last.Verdict.OutOfRecovery() && o.copies.withdrawn[serverIDOf(last)]
		if c.Host == ob.Host || last.SameServer(ob) || isRejected || goesOn && !other.answered && o.waiting() {
			return false
		}
		isStandby := last.Verdict == role.InRecovery && last.SystemID == ob.SystemID && last.Timeline <= ob.Timeline
		isAway := since(other.failed, last.Asked) || since(other.late, last.Asked)
		return !isStandby || ob.Asked.Sub(last.Asked) >= o.cfg.UnhealthyAfter || isAway && !goesOn
	})
}

// endTolerance counts it against a read-only host that it is tolerated no longer.
func (o *oracle) endTolerance(floor role.Floor) {
	for _, f := range o.facts {
		if p := f.readOnlyEvidence(floor); p != nil && !o.tolerates(*p, floor) {
			f.negative = append(f.negative, o.now)
		}
	}
}

// readOnlyEvidence returns the latest positive answer if it is a read-only one and still stands, or else nil.
func (f *facts) readOnlyEvidence(floor role.Floor) *role.Observation {
	newest := f.newest()
	i := slices.IndexFunc(f.positive, func(p role.Observation) bool { return p.Asked.Equal(newest) })
	if i < 0 || f.positive[i].Verdict != role.ReadOnly || f.demoted(newest, floor.SystemID) {
		return nil
	}
	return &f.positive[i]
}

// alone: every other host has shown the same server, or is a silent address of the same name.
func (o *oracle) alone(h role.Host) bool {
	i := slices.IndexFunc(o.list, func(c HostConfig) bool { return c.Host == h })
	return i >= 0 && !slices.ContainsFunc(o.list, func(c HostConfig) bool {
		last := o.facts[c.Host].last
		return c.Host != h && !last.SameServer(o.facts[h].last) && (!last.Asked.IsZero() || c.Name == "" || c.Name != o.list[i].Name)
	})
}

// mayBeOver reports whether something beside timelines may rule a writer out, whose evidence is p.
func (o *oracle) mayBeOver(h role.Host, p role.Observation) bool {
	f, last := o.facts[h], o.served.Roster
	clone := p.Roster.Self != "" && last.Self != "" && !last.Contains(p.Roster.Self) && !p.Roster.Contains(last.Self) && h != o.served.Host
	return f.gone && o.now.Sub(f.left) >= dnsMoveSettleTime && o.inherited(h, p) || clone ||
		slices.ContainsFunc(f.passed, func(x passing) bool { return x.started.Equal(p.Started) })
}

// inherited: another server has just answered that it is writable, and no timeline decides between the two.
func (o *oracle) inherited(h role.Host, p role.Observation) bool {
	return slices.ContainsFunc(o.list, func(c HostConfig) bool {
		last := o.facts[c.Host].last
		return c.Host != h && last.Verdict == role.Writable && !o.expired(last.Asked) && !last.SameServer(p) &&
			(last.SystemID != p.SystemID || last.Timeline == p.Timeline)
	})
}

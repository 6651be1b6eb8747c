package election

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// SourceConfig are the settings of a shard's sources.
type SourceConfig struct {
	List []SourceSpec
	TTL  time.Duration // source_ttl
	Hint bool          // source_policy = hint
}

// Sources is the part of the election that hears cluster managers (docs/managers.md). A notice only adds objections: a host is
// elected on its own evidence, as without one.
//
//	a notice  --the servers have nothing against it, and the other sources agree--> rules: every other host has an objection
//	          --it has replaced the primary by a leader that cannot be checked (unseenleader.go)--> rules, without a dispute
//	          --its leader is unknown, foreign or below the floor; the floor has risen since; sources disagree--> doubt and probes only
//	          --TTL without an answer--> gone
//	a manager announces a switchover --> writes wait --maxSwitchoverWait is over, and the server is proven writable--> writes go on until it stops
//	calm      --the ruling keeps writes from a host that could take them--> dispute
//	dispute   --it still does, or again, TTL after the dispute began--> overruled: doubt and probes only
//	dispute, overruled --TTL without that, or the named host is writable on a new floor--> calm
//
// The zero value has no source. It outlives its Machine, so that a restart of the shard's actor neither ends nor renews a ruling.
type Sources struct {
	cfg     SourceConfig
	reports []*report
	ruling  *report // nil: the servers alone decide
	dispute dispute
	last    role.Host // elected last, also before a restart or a FORGET
	deposed bool      // the ruling is against last
	planned bool      // the present change of the primary was announced
}

// dispute bounds the harm of a source that lies or flaps. It is a window and not a sum, so that short lies end as early as a long one.
type dispute struct {
	since, last time.Time // since zero: calm
	floor       uint32    // when it began
	overruled   bool
}

func (s *Sources) find(name string) *report {
	if i := slices.IndexFunc(s.reports, func(r *report) bool { return r.Name == name }); i >= 0 {
		return s.reports[i]
	}
	return nil
}

func (s *Sources) configure(cfg SourceConfig) {
	var reports []*report
	for _, spec := range cfg.List {
		r := s.find(spec.Name)
		if r == nil {
			r = &report{SourceSpec: spec}
		}
		reports = append(reports, r)
	}
	if len(reports) == 0 {
		*s = Sources{}
	}
	s.cfg, s.reports = cfg, reports
}

// Rejects says why a Told with this notice would be dropped; "" if it would be recorded.
func (s *Sources) Rejects(m *Machine, source string, n Notice) string {
	if r := s.find(source); r != nil {
		return r.rejects(m, s.cfg.TTL, n)
	}
	return "the shard has no such source"
}

func (s *Sources) told(m *Machine, e Told) {
	if why := s.Rejects(m, e.Source, e.Notice); why != "" {
		s.failed(m, SourceFailed{e.Source, why})
		return
	}
	r := s.find(e.Source)
	if r.failure != "" && r.warned.After(r.recovered) {
		r.recovered = m.now
		m.emit(SourceChanged{Why: "source " + r.Name + " answers again"})
	}
	if !r.replace(m, s.cfg.TTL, e.Notice) {
		return
	}
	m.emit(SourceChanged{Why: fmt.Sprintf("%s (generation %d)", r.says(), r.Generation)})
	if r.Stance == Abstains || r.names(m.elected) {
		return
	}
	if m.elected != nil {
		m.on(m.elected.Host, "", func(h *host) { h.rec.Doubt(m.now, r.says()) })
	}
	for _, h := range m.hosts.roleChecked() {
		m.probe(h)
		if r.names(h) || r.Stance == Vacant && h.Host == m.last {
			m.emit(Noticed{h.Host, r.Stance == Vacant, r.Generation})
		}
	}
}

func (s *Sources) failed(m *Machine, e SourceFailed) {
	r := s.find(e.Source)
	if r == nil {
		return
	}
	r.lastErr = e.Why
	r.failures++
	if r.Pushes { // the sender gets the error, and the last notice is as good as before
		return
	}
	if !r.warned.After(r.recovered) && m.now.Sub(r.warned) >= time.Minute { // a source may fail after every answer
		r.warned = m.now
		m.emit(SourceChanged{Why: fmt.Sprintf("source %s gives no usable answer: %s", r.Name, e.Why), Warn: true})
	}
	r.failure = e.Why
}

// awaited reports whether the first election waits for a lock, as it does for a host.
func (s *Sources) awaited() bool {
	return !s.cfg.Hint && slices.ContainsFunc(s.reports, func(r *report) bool { return r.Lock && r.heard.IsZero() && r.failure == "" })
}

// rule finds the notice that the election follows. It runs after the floor has risen and before a host is elected.
func (s *Sources) rule(m *Machine) {
	if len(s.reports) == 0 {
		return
	}
	s.ruling = s.choose(m)
	s.bound(m)
	for _, r := range s.reports {
		live := r.live(m.now, s.cfg.TTL)
		if s.dispute.overruled && live && r.Stance != Abstains && r.ignored == "" {
			r.ignored = fmt.Sprintf("reports of cluster managers have blocked writes to a writable server for source_ttl (%v)", s.cfg.TTL)
		}
		if r.ignored != r.logged && r.ignored != "" {
			m.emit(SourceChanged{Why: r.says() + ", and is not followed: " + r.ignored, Warn: true})
		}
		if r.logged = r.ignored; !live && !r.heard.IsZero() && !r.expired {
			r.expired = true
			m.emit(SourceChanged{Why: fmt.Sprintf("the last report of source %s has expired", r.Name), Warn: !r.Pushes})
		}
	}
	s.last = cmp.Or(m.last, s.last)
	last := m.findHost(s.last)
	deposed := s.ruling != nil && last != nil && !s.ruling.names(last)
	if deposed && !s.deposed {
		m.emit(Deposed{last.Host, s.ruling.says()})
	}
	s.deposed = deposed
	s.planned = s.ruling != nil && (s.isSwitchoverPending(m) || s.planned && (m.elected == nil || deposed))
}

// choose weighs each notice, and returns the one that all that count agree with.
func (s *Sources) choose(m *Machine) (chosen *report) {
	var count []*report
	for _, r := range s.reports {
		if r.ignored = ""; !r.live(m.now, s.cfg.TTL) || r.Stance == Abstains {
			continue
		}
		r.ignored = r.weigh(m)
		if r.ignored == "" && !s.outranked(m.now, r) {
			count = append(count, r)
		}
	}
	for _, r := range count {
		if i := slices.IndexFunc(count, func(o *report) bool { return !r.agrees(m, o) }); i >= 0 {
			r.ignored = count[i].says()
		} else if !s.cfg.Hint && (chosen == nil || r.holdsLonger(chosen)) {
			chosen = r
		}
	}
	return chosen
}

func (s *Sources) outranked(now time.Time, r *report) bool {
	return slices.ContainsFunc(s.reports, func(o *report) bool { return o.live(now, s.cfg.TTL) && o.outranks(r) })
}

// bound ends a ruling that has stood against the servers for too long.
func (s *Sources) bound(m *Machine) {
	d, r := &s.dispute, s.ruling
	if r != nil && r.Stance == Leaving && r.started.IsZero() && r.names(m.elected) {
		r.started = m.elected.rec.Evidence().Started
	}
	if r != nil && r.namesUnseenLeader(m) {
		*d = dispute{}
		return
	}
	confirmed := r != nil && r.holder(m) != nil && m.effectiveFloor() > d.floor
	blocks := r != nil && s.blocks(m)
	if !d.since.IsZero() && (confirmed || !blocks && !m.now.Before(d.last.Add(s.cfg.TTL))) {
		if d.overruled {
			m.emit(SourceChanged{Why: "cluster managers and servers agree, so the managers' reports are followed again"})
		}
		*d = dispute{}
	}
	if blocks {
		if d.since.IsZero() {
			d.since, d.floor = m.now, m.effectiveFloor()
		}
		d.last, d.overruled = m.now, d.overruled || !m.now.Before(d.since.Add(s.cfg.TTL))
	}
	if d.overruled {
		s.ruling = nil
	}
}

// blocks reports whether the ruling takes writes from the primary, or leaves the shard without one that it could have.
func (s *Sources) blocks(m *Machine) bool {
	r := s.ruling
	if m.elected != nil && unfit(m, m.elected) == "" {
		return !r.names(m.elected) || s.holdsWrites(m)
	}
	if h := r.holder(m); h != nil && !m.seats.bars(m.now, m.cfg.SeatTTL(), h) {
		return false
	}
	return slices.ContainsFunc(m.hosts, func(h *host) bool { return !r.names(h) && unfit(m, h) == "" })
}

// objection is what the sources have against a host; "" for nothing.
func (s *Sources) objection(h *host) string {
	if s.ruling != nil && !s.ruling.names(h) {
		return s.ruling.says()
	}
	return ""
}

// names reports whether the notice that the election follows has the host as the primary.
func (s *Sources) names(h *host) bool { return s.ruling != nil && s.ruling.names(h) }

// reportOfChange returns a current report by which the host is not the primary or is about to be replaced, or nil. The election need not
// follow that report.
func (s *Sources) reportOfChange(now time.Time, h *host) *report {
	for _, r := range s.reports {
		confirmsHost := r.Stance == Names && r.names(h)
		if r.live(now, s.cfg.TTL) && r.Stance != Abstains && !confirmsHost {
			return r
		}
	}
	return nil
}

// WhyPaused says why writes wait at their transaction boundaries, whatever failover_policy says; "" if they do not.
func (s *Sources) WhyPaused(m *Machine) string {
	if s.holdsWrites(m) || s.planned && m.elected == nil {
		return s.ruling.says()
	}
	return ""
}

// Deposes reports whether the ruling is against the host elected last.
func (s *Sources) Deposes() bool { return s.deposed }

// Successor is the server that the ruling names; zero without one.
func (s *Sources) Successor() Server {
	if s.ruling == nil {
		return Server{}
	}
	if s.ruling.Next.Name != "" {
		return s.ruling.Next
	}
	return s.ruling.Leader
}

// Obeyed reports whether a source has a notice that may do more than raise doubt.
func (s *Sources) Obeyed(m *Machine, source string) bool {
	r := s.find(source)
	return r != nil && !s.cfg.Hint && r.live(m.now, s.cfg.TTL) && otherCluster(m, r.Notice) == ""
}

// next passes the times at which a Tick can change something.
func (s *Sources) next(add func(time.Time)) {
	for _, r := range s.reports {
		add(r.heard.Add(s.cfg.TTL))
		add(r.wait.until)
	}
	add(s.dispute.since.Add(s.cfg.TTL))
}

// SourceRow describes a source; a copy.
type SourceRow struct {
	Name string
	// State is waiting (no notice yet, or a pushed one has expired), silent, abstains, hint, ignored or followed.
	State   string
	Notice  Notice    // the last one
	Heard   time.Time // zero: never
	Ignored string    // why the notice is not followed
	Failure string    // of the last attempt; "": it was answered
	LastErr string

	Changes, Failures uint64
}

// Rows are all sources in the order of the settings.
func (s *Sources) Rows(now time.Time) (rows []SourceRow) {
	for _, r := range s.reports {
		state := "followed"
		switch live := r.live(now, s.cfg.TTL); {
		case r.failure != "", !live && !r.Pushes && !r.heard.IsZero():
			state = "silent"
		case !live:
			state = "waiting"
		case r.Stance == Abstains:
			state = "abstains"
		case r.ignored != "":
			state = "ignored"
		case s.cfg.Hint, s.outranked(now, r):
			state = "hint"
		}
		rows = append(rows, SourceRow{r.Name, state, r.Notice, r.heard, r.ignored, r.failure, r.lastErr, r.changes, r.failures})
	}
	return rows
}

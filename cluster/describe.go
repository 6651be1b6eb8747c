package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"fencepost/cluster/configdrift"
	"fencepost/cluster/evidence"
	"fencepost/cluster/membership"
	"fencepost/internal/guard"
	"fencepost/internal/metrics"
	"fencepost/internal/role"
)

// Description is the fleet as this member sees it, for SHOW FLEET and SHOW EVIDENCE. It is a copy.
type Description struct {
	Name     string
	Ready    bool // shards may grant writes
	Joined   bool // some other member was heard
	Open     bool // the address is bound
	Size     int  // fleet_size
	Alive    int  // members that are, this one included
	Unknown  int  // members that fleet_size expects and that are not on the roll
	Keys     int  // secret keys in use
	Records  int
	Members  []MemberRow
	Evidence []EvidenceRow
	Problems []ProblemRow
	// Differences are shared, and must not be changed.
	Differences []configdrift.Difference
	Obstacles   []JoinFailure
	// Twins has a sentence for each name or peer_id that several members use.
	Twins []string
	// Crashes are those that this member has witnessed, the oldest first.
	Crashes []MemberCrash
	// JoinsByName says that join has a DNS name.
	JoinsByName bool
}

// MemberRow is one run of one process.
type MemberRow struct {
	Member    string
	Self      bool
	Address   string
	State     State
	Since     time.Time // of State
	Version   string
	Boot      string
	PeerID    uint32
	RoundTrip time.Duration // of the last probe; 0: none yet
	LastHeard time.Time     // this member hears itself all the time
	Clients   uint32
	Servers   uint32
	Draining  bool
	Admin     string
	// Absences is how often this run has fallen silent in the last two minutes.
	Absences int
	// Differs has the settings in which it should agree with this member and does not, once it has answered.
	Differs []string
	// Shares are sorted by server. There are none for a member that is not alive, or that runs without fleet_max_server_connections.
	Shares []ShareRow
	// IsTooOld says that the member is running, but with a version before OldestPeerVersion. Its State is then Dead.
	IsTooOld bool
	// Summary is the text of another member's last PublishSummary, or "" if that has expired.
	Summary string
}

// ShareRow is one member's part of fleet_max_server_connections at one server, in connections.
type ShareRow struct {
	Server string // as "host:port"
	Demand int    // what its clients have lately used or waited for
	Share  int    // what the other members leave to it
}

// EvidenceRow is what one observer said of one host, and the highest timeline it claims for it.
type EvidenceRow struct {
	Shard       string
	Host        role.Host
	Member      string // the observer's name
	Boot        string
	Self        bool
	Observation role.Observation // Asked is zero if there is a claim only
	Age         time.Duration    // of Observation
	Elected     bool             // the observer has the host as its primary
	Seq         uint64
	Claim       role.Floor // Timeline 0: none
	ClaimAge    time.Duration
	Notice      *evidence.Notice // of the member's source; nil: none
	NoticeAge   time.Duration
}

// onRoll returns the members that are alive, and the rest of the roll. It omits a run that has left if its name is in use again.
func (f *fleet) onRoll(now time.Time) []*member {
	all := slices.DeleteFunc(f.roster.sorted(), func(m *member) bool { return m.state != Alive || m.farewell })
	isListed, hasName := map[evidence.Boot]bool{}, map[string]bool{}
	for _, m := range all {
		isListed[m.Boot], hasName[m.Member] = true, true
	}
	var entries []membership.Entry
	f.store.withRoll(func(r *membership.Roster) { entries = r.Snapshot().Entries })
	slices.SortStableFunc(entries, func(a, b membership.Entry) int { return b.UpdatedAt.Compare(a.UpdatedAt) })
	for _, e := range entries {
		if isListed[e.Boot] || e.HasLeft() && hasName[e.Name] {
			continue
		}
		hasName[e.Name] = true
		all = append(all, f.outOfContact(now, e))
	}
	all = slices.DeleteFunc(all, func(m *member) bool { return isListed[m.Boot] && f.roster.wasSilentlyReplaced(m) })
	slices.SortFunc(all, compareMembers)
	return all
}

// outOfContact describes an entry of the roll, with what this member remembers of it.
func (f *fleet) outOfContact(now time.Time, e membership.Entry) *member {
	m := member{meta: meta{Boot: e.Boot, Member: e.Name}, node: node{addr: e.Addr}, heard: e.UpdatedAt}
	known := f.roster.byBoot[e.Boot]
	if known != nil {
		m = *known
	}
	// A goodbye comes by a stream, which memberlist's own word of the departure can overtake.
	awaitsGoodbye := m.Draining && !m.IsTooOld && now.Sub(m.since) < leaveTimeout
	m.since = e.UpdatedAt
	switch {
	case e.HasLeft():
		m.state = Left
	case known == nil && now.Before(f.arriving[e.Boot]), awaitsGoodbye:
		m.state = Alive
	default:
		m.state = Dead
	}
	return &m
}

func (f *fleet) memberRows(now time.Time) []MemberRow {
	all := f.onRoll(now)
	rows := make([]MemberRow, 0, len(all))
	for _, m := range all {
		r := MemberRow{
			Member: m.Member, Self: m.self, Address: m.node.addr.String(), State: m.state, Since: m.since, Version: m.Version, Boot: m.Boot.String(),
			PeerID: m.PeerID, RoundTrip: m.trip, LastHeard: m.heard, Clients: m.clients, Servers: m.servers, Draining: m.Draining,
			Admin: m.Admin, Differs: slices.Clone(m.differs), Absences: len(m.recentAbsences(now)),
			IsTooOld: m.runsTooOld && m.state == Dead, Summary: f.summaryOf(now, m),
		}
		if !m.node.addr.IsValid() {
			r.Address = ""
		}
		if m.self {
			load := f.store.load.Load()
			r.LastHeard, r.Clients, r.Servers = time.Now(), uint32(load>>32), uint32(load)
		}
		rows = append(rows, r)
	}
	if f.cfg.ServerLimit > 0 {
		loads := f.cfg.Pools.LoadByServer()
		for i, m := range all {
			rows[i].Shares = f.shareRows(m, loads)
		}
	}
	return rows
}

func (f *fleet) describe(now time.Time) *Description {
	d := &Description{
		Name: f.cfg.Name, Ready: f.ready, Joined: f.joined, Open: f.link != nil, Size: f.cfg.Size, Alive: f.roster.alive(),
		Keys: len(f.keys.GetKeys()), Members: f.memberRows(now), Problems: f.journal.rows(),
		Differences: f.differences, Obstacles: f.journal.obstacles.listRepeated(now), Twins: f.roster.twins(now),
		Crashes: f.roster.crashes(), JoinsByName: f.cfg.joinsByName(),
	}
	for _, m := range f.roster.others() {
		if f.roster.wasSilentlyReplaced(m) {
			d.Alive--
		}
	}
	_, d.Unknown = f.missingMembers()
	var all []evidence.Record
	f.store.locked(func(t *evidence.Table) { all = t.All(); d.Records, _ = t.Len() })
	rows := make(map[evidence.Key]*EvidenceRow)
	for _, r := range all {
		shard, ok := f.names[r.Shard]
		if !ok || r.Kind == evidence.Generation || r.Kind == evidence.Ordered {
			continue
		}
		k := r.Key
		k.Kind = 0
		row := rows[k]
		if row == nil {
			row = &EvidenceRow{Shard: shard, Host: role.Host(r.Host.String()), Member: f.roster.name(r.Observer), Boot: r.Observer.String(),
				Self: r.Observer == f.cfg.Boot}
			rows[k] = row
		}
		if r.Kind == evidence.Noticed {
			row.Notice, row.NoticeAge = &r.Notice, now.Sub(r.At)
			continue
		}
		if r.Kind == evidence.Claimed {
			row.Claim, row.ClaimAge = r.Floor, now.Sub(r.At)
			continue
		}
		row.Observation, row.Age, row.Seq = r.Observed(""), now.Sub(r.At), r.Seq
		row.Observation.Source = r.Observation.Source
		row.Elected = r.Seat != 0
	}
	for _, row := range rows {
		d.Evidence = append(d.Evidence, *row)
	}
	slices.SortFunc(d.Evidence, compareRows)
	return d
}

func compareRows(a, b EvidenceRow) int {
	return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Member, b.Member), cmp.Compare(a.Boot, b.Boot))
}

// counts are what the actor counted.
type counts struct {
	packets, messages, states, records, news, rejected, skipped, failed, forged uint64
	untold, direct, dropped, replayed, misdirected, undelivered                 uint64
	cancelsSent, cancelsReceived, cancelsRefused, cancelsUnknown                uint64
	requests, late                                                              uint64
	joins, joined                                                               uint64
}

func (f *fleet) families() []metrics.Family {
	c := f.counts
	one := func(name, help string, t metrics.Type, v float64) metrics.Family {
		return metrics.Family{Name: name, Help: help, Type: t, Samples: []metrics.Sample{{Value: v}}}
	}
	many := func(name, help, label string, v map[string]uint64) metrics.Family {
		family := metrics.Family{Name: name, Help: help, Type: metrics.Counter, Labels: []string{label}}
		for _, k := range slices.Sorted(maps.Keys(v)) {
			family.Samples = append(family.Samples, metrics.Sample{Labels: []string{k}, Value: float64(v[k])})
		}
		return family
	}
	states := map[State]int{}
	_, unknown := f.missingMembers()
	for _, m := range f.onRoll(time.Now()) {
		states[m.state]++
	}
	members := metrics.Family{Name: "fleet_members", Help: "Members by state, this one included.", Type: metrics.Gauge, Labels: []string{"state"}}
	for s := Alive; s <= Dead; s++ {
		members.Samples = append(members.Samples, metrics.Sample{Labels: []string{s.String()}, Value: float64(states[s])})
	}
	health := 0
	if f.link != nil {
		health = f.link.list.GetHealthScore()
	}
	var records, queued int
	guard.WithLock(&f.store.mu, func() {
		records, _ = f.store.table.Len()
		queued = f.store.queue.len()
	})
	var ready float64
	if f.ready {
		ready = 1
	}
	refused := slices.DeleteFunc(f.journal.obstacles.listRepeated(time.Now()), func(o JoinFailure) bool { return !o.PeerIsInSomeFleet() })
	demand, share := f.quotaFamilies()
	return []metrics.Family{
		demand,
		share,
		members,
		f.settingsDriftFamily(),
		one("fleet_refused_peers", "Processes that keep trying to join this fleet, or that this member tries to join, with another secret_key or fleet name.", metrics.Gauge, float64(len(refused))),
		one("fleet_missing_members", "Members that do not answer and may still be writing.", metrics.Gauge, float64(states[Dead]+unknown)),
		one("fleet_size", "Members that a starting process expects (fleet_size).", metrics.Gauge, float64(f.cfg.Size)),
		one("fleet_ready", "Whether this member has contacted the others, or waited long enough, to allow writes.", metrics.Gauge, ready),
		one("fleet_health_score", "0 if this member communicates normally with the others. The score rises when its pings to them get no answer in time, or when they suspect that it is down. The score comes from memberlist, the library that tracks which members are up.", metrics.Gauge, float64(health)),
		one("fleet_records", "Stored records of what members have observed about hosts.", metrics.Gauge, float64(records)),
		one("fleet_queued_records", "Records, such as the result of a check of a host, that are waiting to be sent to other members.", metrics.Gauge, float64(queued)),
		one("fleet_problems", "Distinct problems shown by SHOW FLEET.", metrics.Gauge, float64(len(f.journal.rows()))),
		many("fleet_received_total", "Messages and records (such as the result of a check of a host) received from other members, by kind.", "what", map[string]uint64{
			"packet": c.packets, "message": c.messages, "state": c.states, "record": c.records, "news": c.news}),
		many("fleet_dropped_total", "Dropped messages between members and dropped records, by reason. A record is one item in a message, such as the result of a check of a host.", "why", map[string]uint64{
			"unreadable": c.skipped, "rejected": c.rejected, "bug": c.failed, "forged": c.forged, "replayed": c.replayed,
			"misdirected": c.misdirected, "flood": f.store.dropped.Load(), "send_queue_full": c.dropped, "unreachable": c.undelivered,
			"not_an_address": c.untold, "late_answer": c.late}),
		many("fleet_cancels_total", "Cancel requests forwarded between members: sent, received, refused (too many are under way) or unknown (usually, no member has the request's key).", "what", map[string]uint64{
			"sent": c.cancelsSent, "received": c.cancelsReceived, "refused": c.cancelsRefused, "unknown": c.cancelsUnknown}),
		one("fleet_direct_messages_total", "Messages sent directly to a member, rather than passed on from member to member. Urgent messages are sent this way. So are messages to a member that seems to be down, because the network may be broken in one direction only.", metrics.Counter, float64(c.direct)),
		one("fleet_requests_total", "Requests received from other members, for example to run a console command that applies to the whole fleet.", metrics.Counter, float64(c.requests)),
		many("fleet_joins_total", "Attempts to contact another member in order to join the fleet: reached or failed.", "outcome", map[string]uint64{"reached": c.joined, "failed": c.joins - c.joined}),
	}
}

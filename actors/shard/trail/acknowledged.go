package trail

import "fencepost/internal/role"

// Only acknowledged commits make a promoted server out of date. Package confirmed tells them from the rest of the primary's WAL.

// Expect names a host whose role is checked, whether or not it has answered.
func (t *Trail) Expect(h role.Host) { t.ledger.Expect(h) }

// Lost says that a host's monitor has lost its connection.
func (t *Trail) Lost(h role.Host) { t.ledger.Lost(h) }

// NoteConfirmations takes an answer of any host, before LacksOldCommits is asked about it.
func (t *Trail) NoteConfirmations(o role.Observation) {
	t.ledger.Heard(o)
	followed := line{last: t.ledger.Primary()}
	isPrimary := t.line.wrote(o)
	if t.line.last.Host == "" { // A process that starts during a hold has elected nobody. The old primary has the lower timeline.
		isPrimary = followed.last.Host == "" || followed.wrote(o) || o.Timeline < followed.last.Timeline
	}
	if !isPrimary || !positioned(o) {
		return
	}
	if !followed.wrote(o) {
		t.ledger.Restart()
	}
	t.ledger.HeardPrimary(o)
	if t.recalled.SystemID == o.SystemID && t.recalled.Timeline == o.Timeline {
		t.ledger.Recall(t.recalled.Position, t.recalled.seen)
	}
}

// Lossless lists the promoted servers that have all that the synchronous standbys of a timeline's primary can have confirmed.
func (t *Trail) Lossless() (timeline uint32, hosts []role.Host) {
	bound, isKnown := t.ledger.Bound()
	if !isKnown {
		return 0, nil
	}
	for _, p := range t.ledger.Promotions() {
		if reached(p.Fork, p.Received, bound.Position) {
			hosts = append(hosts, p.Host)
		}
	}
	return t.ledger.Primary().Timeline, hosts
}

package page

import (
	"net/netip"
	"slices"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/shard/story"
)

// Redact removes the statements, client addresses and error texts that a request without a login must not see. The findings and the shards'
// explanations must come from a diagnosis that is redacted already.
func (s *Status) Redact() {
	s.IsRedacted = true
	if len(s.Problems) > 0 {
		s.Problems = []string{"Some rows may be missing. Log in to see why."}
	}
	for i := range s.Stories {
		redactStory(&s.Stories[i])
	}
	for _, member := range s.Fleet {
		if member["problems"] != "" {
			member["problems"] = "log in to see them"
		}
	}
	for i := range s.Holders {
		h := &s.Holders[i]
		h.Query = ""
		h.Remote = netip.AddrPort{}
		h.Application = diagnosis.ApplicationWithoutAddress(h.Application)
	}
	for i := range s.Waiters {
		w := &s.Waiters[i]
		w.Query = ""
		w.Remote = netip.AddrPort{}
		w.Application = diagnosis.ApplicationWithoutAddress(w.Application)
	}
	for i := range s.Queries {
		q := &s.Queries[i]
		if q.ID != 0 { // A row without an ID sums up other shapes, and has no SQL.
			q.Query = ""
		}
		q.Application = diagnosis.ApplicationWithoutAddress(q.Application)
	}
}

// redactStory copies the slices that it changes, because they may be shared with the shard.
func redactStory(s *story.Story) {
	s.Events = slices.Clone(s.Events)
	for i := range s.Events {
		s.Events[i].Text = ""
	}
	s.Hosts = slices.Clone(s.Hosts)
	for i := range s.Hosts {
		if s.Hosts[i].Failure != "" {
			s.Hosts[i].Failure = "no answer"
		}
	}
}

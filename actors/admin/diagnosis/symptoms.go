package diagnosis

import (
	"cmp"
	"slices"

	"fencepost/internal/pgerr"
)

// This file says which cause hides which symptom.

type kinds []kind

var (
	lacksMembers = kinds{"cut off", "missing members"}
	stopsShard   = kinds{"wrong hosts", "lost route", "no writes", "silent primary"}
	stopsReads   = kinds{"left behind", "far behind", "silent host"}
	anyError     = kinds{"failure", "routine error"}
)

// link says that a cause hides its symptoms where both concern the same thing.
type link struct {
	causes, symptoms kinds
	where            func(cause, symptom *Finding) bool
	// isAsUrgent makes the cause as urgent as its symptom. Otherwise a harmless cause excuses an alarming symptom.
	isAsUrgent bool
}

// explains must have no cycle. If several rows apply, the first one decides which cause quotes the symptom.
var explains = []link{
	{kinds{"other key", "other fleet name"}, lacksMembers, sameNames, true},
	{kinds{"unsteady member"}, kinds{"missing members"}, sameNames, false},
	{kinds{"start"}, kinds{"old DNS answer"}, anywhere, false},
	{kinds{"start", "old DNS answer"}, lacksMembers, anywhere, false},
	{kinds{"start"}, slices.Concat(stopsShard, stopsReads, kinds{"hint", "queue", "failure"}), namedShard, false},

	{kinds{"switchover"}, slices.Concat(stopsShard, stopsReads, kinds{"hint", "failover", "standbys move"}), sameShard, false},
	{kinds{"switchover"}, kinds{"full pool", "pause", "queue", "blocked statements"}, sameShard, false},
	{kinds{"standbys move"}, kinds{"left behind"}, sameShard, false},
	{kinds{"wrong hosts"}, kinds{"lost route", "no writes"}, sameShard, false},
	{kinds{"wrong hosts", "no writes", "read-only primary"}, kinds{"hint"}, sameShard, false},
	{kinds{"several writers"}, kinds{"hint"}, wholeShard, false},
	{kinds{"lost route", "silent primary", "doubted primary"}, kinds{"hint"}, sameNames, false},
	{kinds{"lost commits", "failover"}, kinds{"silent host"}, sameNames, false},

	{stopsShard, kinds{"queue", "failure"}, sameShard, false},
	{kinds{"full pool", "pause"}, kinds{"queue"}, samePool, false},
	{kinds{"full pool"}, kinds{"blocked statements"}, samePool, false},

	{kinds{"wrong hosts", "lost route"}, kinds{"failure"}, sentElsewhere, false},
	{kinds{"full pool", "pause", "queue"}, kinds{"failure"}, samePool, false},
	{kinds{"full pool", "blocked statements"}, anyError, cancelledInPool, false},
	{kinds{"read-only primary"}, anyError, refusedAsReadOnly, false},
	{kinds{"draining", "shutdown"}, anyError, toldOfShutdown, false},
	{kinds{"failover"}, anyError, sameTime, false},
	{kinds{"repeated outages"}, anyError, sameTime, true},
	{stopsReads, slices.Concat(anyError, kinds{"queue"}), foundNoStandby, true},
}

func anywhere(_, _ *Finding) bool { return true }

func sameShard(cause, symptom *Finding) bool { return cause.Shard == symptom.Shard }

// wholeShard leaves out the symptoms that concern one host.
func wholeShard(cause, symptom *Finding) bool {
	return sameShard(cause, symptom) && symptom.names == nil
}

func namedShard(cause, symptom *Finding) bool { return slices.Contains(cause.names, symptom.Shard) }

// sameNames holds if the cause covers all hosts or members of the symptom.
func sameNames(cause, symptom *Finding) bool {
	isUncovered := func(name string) bool { return !slices.Contains(cause.names, name) }
	return sameShard(cause, symptom) && len(symptom.names) > 0 && !slices.ContainsFunc(symptom.names, isUncovered)
}

func samePool(cause, symptom *Finding) bool {
	return len(symptom.pools) == 1 && slices.Contains(cause.pools, symptom.pools[0])
}

func sameTime(cause, symptom *Finding) bool { return happenedIn(cause.during, symptom.example) }

func cancelledInPool(cause, symptom *Finding) bool {
	return samePool(cause, symptom) && endsWait(symptom.example)
}

func sentElsewhere(cause, symptom *Finding) bool {
	return symptom.reports(pgerr.PrimaryElsewhere(cause.Shard, ""))
}

func refusedAsReadOnly(cause, symptom *Finding) bool {
	return sameShard(cause, symptom) && symptom.example != nil && symptom.example.Code == pgerr.ReadOnlyTransaction
}

func toldOfShutdown(_, symptom *Finding) bool {
	return symptom.reports(pgerr.Shutdown()) || symptom.reports(pgerr.ShutdownLogin())
}

func foundNoStandby(cause, symptom *Finding) bool {
	return sameShard(cause, symptom) && symptom.reports(pgerr.NoStandby(cause.Shard, ""))
}

// reports tells whether the finding is about clients that get this error, or that wait because of it.
func (f *Finding) reports(e *pgerr.Error) bool { return f.errorMessage == e.Message }

// withoutSymptoms returns copies of the findings that nothing hides. Each quotes the errors that it hides, and is ranked by them too.
func withoutSymptoms(all findings) (shown findings) {
	ofKind := byKind{}
	for _, f := range all {
		ofKind[f.kind] = append(ofKind[f.kind], f)
	}
	copies := map[*Finding]*Finding{}
	for _, f := range all {
		if ofKind.isShown(f) {
			copies[f] = new(*f)
			shown = append(shown, copies[f])
		}
	}
	quoted := map[*Finding]int{}
	byName := func(a, b *Finding) int { return cmp.Compare(a.kind, b.kind) } // The quotes must not depend on the order of the rules.
	for _, symptom := range slices.SortedStableFunc(slices.Values(all), byName) {
		cause, by := ofKind.causeOf(symptom)
		if cause == nil {
			continue
		}
		f := copies[cause]
		f.clients = max(f.clients, symptom.clients)
		if by.isAsUrgent {
			f.Urgency = min(f.Urgency, symptom.Urgency)
		}
		if symptom.gist != "" && quoted[f] < maxOfAKind {
			quoted[f]++
			f.Facts = append(slices.Clip(f.Facts), symptom.gist)
		}
	}
	return shown
}

type byKind map[kind]findings

// causeOf returns the finding that hides a symptom, or nil. A finding that is hidden itself hides nothing.
func (all byKind) causeOf(symptom *Finding) (*Finding, link) {
	for _, l := range explains {
		if !slices.Contains(l.symptoms, symptom.kind) {
			continue
		}
		for _, k := range l.causes {
			at := slices.IndexFunc(all[k], func(cause *Finding) bool { return l.where(cause, symptom) && all.isShown(cause) })
			if at >= 0 {
				return all[k][at], l
			}
		}
	}
	return nil, link{}
}

func (all byKind) isShown(f *Finding) bool {
	cause, _ := all.causeOf(f)
	return cause == nil
}

package diagnosis

import (
	"cmp"
	"slices"

	"fencepost/internal/pgerr"
)

// This file hides a finding if it is only a symptom of another finding.

type ruleNames []ruleName

var (
	missingMemberRules  = ruleNames{"cut off", "missing members"}
	shardOutageRules    = ruleNames{"wrong hosts", "lost route", "no writes", "silent primary"}
	standbyProblemRules = ruleNames{"left behind", "far behind", "silent host"}
	clientErrorRules    = ruleNames{"failure", "routine error"}
)

// causeSymptomLink says that a finding of one of the rules in causes hides a finding of one of the rules in symptoms. matches decides
// whether the two findings concern the same thing.
type causeSymptomLink struct {
	causes, symptoms ruleNames
	matches          func(cause, symptom *Finding) bool
	// inheritsUrgency makes the cause at least as urgent as its symptom. If it is false, a harmless cause hides an alarming symptom and
	// stays harmless.
	inheritsUrgency bool
}

// causeSymptomLinks lists which findings hide which others. The links must not form a cycle. If several rows apply to a symptom, the first
// one decides which cause quotes it.
var causeSymptomLinks = []causeSymptomLink{
	{ruleNames{"other key", "other fleet name"}, missingMemberRules, coversSameNames, true},
	{ruleNames{"too old"}, missingMemberRules, coversSameNames, false},
	{ruleNames{"unsteady member"}, ruleNames{"missing members"}, coversSameNames, false},
	{ruleNames{"start"}, ruleNames{"old DNS answer"}, matchesAlways, false},
	{ruleNames{"start", "old DNS answer"}, missingMemberRules, matchesAlways, false},
	{ruleNames{"start"}, slices.Concat(shardOutageRules, standbyProblemRules, ruleNames{"hint", "queue", "failure"}), causeNamesShard, false},

	{ruleNames{"switchover"}, slices.Concat(shardOutageRules, standbyProblemRules, ruleNames{"hint", "failover", "standbys move"}), sameShard, false},
	{ruleNames{"switchover"}, ruleNames{"full pool", "pause", "queue", "blocked statements"}, sameShard, false},
	{ruleNames{"standbys move"}, ruleNames{"left behind"}, sameShard, false},
	{ruleNames{"wrong hosts"}, ruleNames{"lost route", "no writes"}, sameShard, false},
	{ruleNames{"wrong hosts", "no writes", "read-only primary"}, ruleNames{"hint"}, sameShard, false},
	{ruleNames{"several writers"}, ruleNames{"hint"}, sameShardAndNoHost, false},
	{ruleNames{"lost route", "silent primary", "doubted primary"}, ruleNames{"hint"}, coversSameNames, false},
	{ruleNames{"lost commits", "failover"}, ruleNames{"silent host"}, coversSameNames, false},

	{shardOutageRules, ruleNames{"queue", "failure"}, sameShard, false},
	{ruleNames{"full pool", "pause"}, ruleNames{"queue"}, samePool, false},
	{ruleNames{"full pool"}, ruleNames{"blocked statements"}, samePool, false},

	{ruleNames{"wrong hosts", "lost route"}, ruleNames{"failure"}, refusedAsPrimaryElsewhere, false},
	{ruleNames{"full pool", "pause", "queue"}, ruleNames{"failure"}, samePool, false},
	{ruleNames{"full pool", "blocked statements"}, clientErrorRules, cancelledInPool, false},
	{ruleNames{"read-only primary"}, clientErrorRules, refusedAsReadOnly, false},
	{ruleNames{"draining", "shutdown"}, clientErrorRules, refusedForShutdown, false},
	{ruleNames{"failover"}, clientErrorRules, errorDuringCause, false},
	{ruleNames{"repeated outages"}, clientErrorRules, errorDuringCause, true},
	{standbyProblemRules, slices.Concat(clientErrorRules, ruleNames{"queue"}), refusedForNoStandby, true},
}

func matchesAlways(_, _ *Finding) bool { return true }

func sameShard(cause, symptom *Finding) bool { return cause.Shard == symptom.Shard }

// sameShardAndNoHost is like sameShard, but does not match a symptom that concerns a particular host.
func sameShardAndNoHost(cause, symptom *Finding) bool {
	return sameShard(cause, symptom) && symptom.affectedNames == nil
}

func causeNamesShard(cause, symptom *Finding) bool {
	return slices.Contains(cause.affectedNames, symptom.Shard)
}

// coversSameNames reports whether both findings concern the same shard, and the cause names all the hosts or members that the symptom
// names. It is false for a symptom that names none.
func coversSameNames(cause, symptom *Finding) bool {
	isUncovered := func(name string) bool { return !slices.Contains(cause.affectedNames, name) }
	return sameShard(cause, symptom) && len(symptom.affectedNames) > 0 && !slices.ContainsFunc(symptom.affectedNames, isUncovered)
}

func samePool(cause, symptom *Finding) bool {
	return len(symptom.affectedPools) == 1 && slices.Contains(cause.affectedPools, symptom.affectedPools[0])
}

func errorDuringCause(cause, symptom *Finding) bool {
	return errorDuringFailover(cause.relatedFailover, symptom.exampleError)
}

func cancelledInPool(cause, symptom *Finding) bool {
	return samePool(cause, symptom) && isCancelOrTimeout(symptom.exampleError)
}

func refusedAsPrimaryElsewhere(cause, symptom *Finding) bool {
	return symptom.isAboutError(pgerr.PrimaryElsewhere(cause.Shard, ""))
}

func refusedAsReadOnly(cause, symptom *Finding) bool {
	return sameShard(cause, symptom) && symptom.exampleError != nil && symptom.exampleError.Code == pgerr.ReadOnlyTransaction
}

func refusedForShutdown(_, symptom *Finding) bool {
	return symptom.isAboutError(pgerr.Shutdown()) || symptom.isAboutError(pgerr.ShutdownLogin())
}

func refusedForNoStandby(cause, symptom *Finding) bool {
	return sameShard(cause, symptom) && symptom.isAboutError(pgerr.NoStandby(cause.Shard, ""))
}

// isAboutError reports whether the finding is about clients that receive the error e, or that wait because of it.
func (f *Finding) isAboutError(e *pgerr.Error) bool { return f.errorMessage == e.Message }

// withoutSymptoms returns copies of the findings that no other finding hides. Each copy quotes the errors of the symptoms that it hides. It
// takes over a symptom's affectedClients if that is higher, and its urgency if the link has inheritsUrgency.
func withoutSymptoms(all findings) (shown findings) {
	ofKind := findingsByRule{}
	for _, f := range all {
		ofKind[f.ruleName] = append(ofKind[f.ruleName], f)
	}
	copies := map[*Finding]*Finding{}
	for _, f := range all {
		if ofKind.isShown(f) {
			copies[f] = new(*f)
			shown = append(shown, copies[f])
		}
	}
	quoted := map[*Finding]int{}
	byName := func(a, b *Finding) int { return cmp.Compare(a.ruleName, b.ruleName) } // The quotes must not depend on the order of the rules.
	for _, symptom := range slices.SortedStableFunc(slices.Values(all), byName) {
		cause, by := ofKind.causeOf(symptom)
		if cause == nil {
			continue
		}
		f := copies[cause]
		f.affectedClients = max(f.affectedClients, symptom.affectedClients)
		if by.inheritsUrgency {
			f.Urgency = min(f.Urgency, symptom.Urgency)
		}
		if symptom.summaryAsSymptom != "" && quoted[f] < maxFindingsPerRule {
			quoted[f]++
			f.Facts = append(slices.Clip(f.Facts), symptom.summaryAsSymptom)
		}
	}
	return shown
}

type findingsByRule map[ruleName]findings

// causeOf returns the finding that hides a symptom, or nil. A finding that is hidden itself hides nothing.
func (all findingsByRule) causeOf(symptom *Finding) (*Finding, causeSymptomLink) {
	for _, l := range causeSymptomLinks {
		if !slices.Contains(l.symptoms, symptom.ruleName) {
			continue
		}
		for _, k := range l.causes {
			at := slices.IndexFunc(all[k], func(cause *Finding) bool { return l.matches(cause, symptom) && all.isShown(cause) })
			if at >= 0 {
				return all[k][at], l
			}
		}
	}
	return nil, causeSymptomLink{}
}

func (all findingsByRule) isShown(f *Finding) bool {
	cause, _ := all.causeOf(f)
	return cause == nil
}

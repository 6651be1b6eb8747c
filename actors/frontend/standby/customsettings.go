package standby

import (
	"bytes"
	"slices"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/catalog"
	"fencepost/internal/mono"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A read may use a custom setting that its client has not set. It then runs on a standby only if that has the primary's default.
// Reads show which names matter, and the pool's leases query their servers for those twice in each catalog_interval.

// customDefaults is what an event loop knows of them for one pool.
type customDefaults struct {
	names  []string // It only grows.
	byHost map[string]defaultsSample
}

// defaultsSample is a server's answer for the first of those names. It has no hashes if the query has failed.
type defaultsSample struct {
	names  int
	hashes []string
	at     mono.Time
}

var forCustomSetting = reads.ByText(catalog.CustomSetting)

// noteCustomSettings notes those that a read uses, and says why it must stay on the primary whichever standby it would get.
// assigned has the names that its transaction has set, from sqltext.Step.AppendAssigned.
func (pl *Planner) noteCustomSettings(names []string, assigned []byte) reads.Reason {
	if len(names) > catalog.MaxCustomSettings {
		return forCustomSetting
	}
	known := pl.Recent.customDefaults[pl.Route.Pool]
	for _, name := range names {
		own, found := pl.Session.Settings.Find(name)
		if found && !own.IsReset || isAmong(name, assigned) {
			continue
		}
		if known == nil {
			known = client.Remember(&pl.Recent.customDefaults, pl.Route.Pool, &customDefaults{})
		}
		if !slices.Contains(known.names, name) {
			if len(known.names) == catalog.MaxCustomSettings {
				return forCustomSetting
			}
			known.names = append(known.names, name)
		}
		pl.Plan.usedDefaults = append(pl.Plan.usedDefaults, name)
	}
	if len(pl.Plan.usedDefaults) == 0 || lagsWithoutPrimary(pl.Client) {
		return 0
	}
	primary := known.byHost[pl.Route.Spec.Shard.View().Elected]
	if primary.names < len(known.names) || pl.Now().Sub(primary.at) >= pl.Route.Catalog.Interval() {
		return reads.Looking
	}
	return 0
}

// noteCustomSettingsOf is noteCustomSettings for a text in a transaction that runs any code.
func (pl *Planner) noteCustomSettingsOf(text []byte) reads.Reason {
	code, chooser := pl.Route.Catalog.ForReads(pl.Now()), &pl.Recent.chooser
	if code == nil || len(text) > sqltext.MaxRead || chooser.Choose(code, text) < catalog.CustomSetting {
		return 0
	}
	return pl.noteCustomSettings(chooser.CustomSettings(code, text), pl.Plan.transaction.assigned)
}

// readsOtherDefault reports whether a text reads a custom setting for which the standby is known to have another default.
func (s *Read) readsOtherDefault(text []byte) bool {
	planner := s.planner()
	s.plan.usedDefaults = s.plan.usedDefaults[:0]
	planner.noteCustomSettingsOf(text)
	return slices.ContainsFunc(s.plan.usedDefaults, func(name string) bool {
		isSampled, isSame := s.compareDefaults(name)
		return isSampled && !isSame
	})
}

func isAmong(name string, assigned []byte) bool {
	for other := range bytes.SplitSeq(assigned, []byte{0}) {
		if string(other) == name {
			return true
		}
	}
	return false
}

// WhyCustomDefaultsDiffer returns a reason unless the standby is known to have the primary's defaults for the request last judged.
func (s *Read) WhyCustomDefaultsDiffer() reads.Reason {
	if len(s.plan.usedDefaults) == 0 || lagsWithoutPrimary(s.Client) {
		return 0
	}
	for _, name := range s.plan.usedDefaults {
		if _, isSame := s.compareDefaults(name); !isSame {
			return forCustomSetting
		}
	}
	return 0
}

// compareDefaults says whether the primary and the standby have both shown their default of a setting, and whether it is the same.
func (s *Read) compareDefaults(name string) (isSampled, isSame bool) {
	known := s.recent.customDefaults[s.Route.Pool]
	if known == nil {
		return false, false
	}
	primary := known.byHost[s.Route.Spec.Shard.View().Elected].hashes
	standby := known.byHost[s.Backend.Host()].hashes
	i := slices.Index(known.names, name)
	isSampled = i >= 0 && i < min(len(primary), len(standby))
	return isSampled, isSampled && primary[i] == standby[i]
}

// ComparesCustomDefaults reports whether CustomDefaultsQuery can return anything.
func (r *Recent) ComparesCustomDefaults() bool { return r.customDefaults != nil }

// CustomDefaultsQuery returns the query that is due before a lease's first request, or nil.
func (r *Recent) CustomDefaultsQuery(l *relay.Lease) *relay.OwnQuery {
	known := r.customDefaults[l.Route.Pool]
	if known == nil || l.Route.Catalog == nil {
		return nil
	}
	host := l.Backend.Host()
	last := known.byHost[host]
	if last.names == len(known.names) && l.Now().Sub(last.at) < l.Route.Catalog.Interval()/2 {
		return nil
	}
	sample := defaultsSample{names: len(known.names), at: l.Now()}
	q := relay.OwnSQL(relay.BeforeRequest, catalog.CustomDefaultsQuery(known.names))
	q.Then = func(answers []byte) *pgerr.Error {
		if relay.FirstError(answers) == nil {
			for _, row := range wire.Rows(answers) {
				sample.hashes = append(sample.hashes, string(bytes.Join(row, nil)))
			}
		}
		client.Remember(&known.byHost, host, sample)
		return nil
	}
	return q
}

package standby

import (
	"bytes"
	"slices"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/catalog"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A read may use a custom setting that its client has not set. The read is then routed to a standby only if the standby has the same
// default as the primary, or if lagsWithoutPrimary is true. The reads show which settings matter, and the pool's leases query their servers
// for those defaults twice in each catalog_interval.

// customDefaults has the custom settings that the reads of one pool use on one event loop, and each host's defaults for them.
type customDefaults struct {
	names  []string // Names are only ever appended.
	byHost map[string]defaultsSample
}

// defaultsSample has hashes of one server's defaults for the first nameCount of customDefaults.names. It has no hashes if the query has
// failed.
type defaultsSample struct {
	nameCount int
	hashes    []string
	at        monotime.Time
}

var customSettingReason = reads.FromCatalogReason(catalog.ReadsCustomSetting)

// noteCustomSettings records the custom settings whose defaults a read uses, so that the servers' defaults can be compared. It returns a
// reason if the read must stay on the primary no matter which standby is available, and otherwise 0. The parameter assigned has the names
// of the settings that the read's transaction has set, from sqltext.ReadOnlyTxnStep.AppendSettingNames.
func (pl *Router) noteCustomSettings(names []string, assigned []byte) reads.ServedByPrimaryReason {
	if len(names) > catalog.MaxCustomSettings {
		return customSettingReason
	}
	known := pl.Cache.customDefaults[pl.Route.Pool]
	for _, name := range names {
		own, found := pl.Session.Settings.Find(name)
		if found && !own.IsReset || containsSettingName(name, assigned) {
			continue
		}
		if known == nil {
			known = client.PutBounded(&pl.Cache.customDefaults, pl.Route.Pool, &customDefaults{})
		}
		if !slices.Contains(known.names, name) {
			if len(known.names) == catalog.MaxCustomSettings {
				return customSettingReason
			}
			known.names = append(known.names, name)
		}
		pl.Plan.usedCustomDefaults = append(pl.Plan.usedCustomDefaults, name)
	}
	if len(pl.Plan.usedCustomDefaults) == 0 || lagsWithoutPrimary(pl.Client) {
		return 0
	}
	primary := known.byHost[pl.Route.Spec.Shard.View().Elected]
	if primary.nameCount < len(known.names) || pl.Now().Sub(primary.at) >= pl.Route.CatalogWatch.ConfiguredInterval() {
		return reads.CatalogRefreshDue
	}
	return 0
}

// noteCustomSettingsInText calls noteCustomSettings for the custom settings that the SQL in text reads. It is for transactions that may run
// any code on a standby.
func (pl *Router) noteCustomSettingsInText(text []byte) reads.ServedByPrimaryReason {
	code, chooser := pl.Route.CatalogWatch.CurrentWithStandbySafety(pl.Now()), &pl.Cache.classifier
	if code == nil || len(text) > sqltext.MaxAnalyzedBytes || chooser.Classify(code, text) < catalog.ReadsCustomSetting {
		return 0
	}
	return pl.noteCustomSettings(chooser.CustomSettingsReadBy(code, text), pl.Plan.transaction.assignedSettings)
}

// readsDifferingDefault reports whether the SQL in text reads a custom setting whose default is known to differ between the standby and the
// primary.
func (s *RoutedRead) readsDifferingDefault(text []byte) bool {
	planner := s.router()
	s.plan.usedCustomDefaults = s.plan.usedCustomDefaults[:0]
	planner.noteCustomSettingsInText(text)
	return slices.ContainsFunc(s.plan.usedCustomDefaults, func(name string) bool {
		isSampled, isSame := s.compareDefaults(name)
		return isSampled && !isSame
	})
}

func containsSettingName(name string, assigned []byte) bool {
	for other := range bytes.SplitSeq(assigned, []byte{0}) {
		if string(other) == name {
			return true
		}
	}
	return false
}

// whyCustomDefaultsDiffer returns why the request that was checked last must run on the primary because of its custom settings. It returns
// 0 if the standby is known to have the primary's defaults for all of them. It also returns 0 if the client has reads = "lagging" and its
// shard lacks a primary.
func (s *RoutedRead) whyCustomDefaultsDiffer() reads.ServedByPrimaryReason {
	if len(s.plan.usedCustomDefaults) == 0 || lagsWithoutPrimary(s.Client) {
		return 0
	}
	for _, name := range s.plan.usedCustomDefaults {
		if _, isSame := s.compareDefaults(name); !isSame {
			return customSettingReason
		}
	}
	return 0
}

// compareDefaults reports whether a setting's default has been sampled on both the primary and the standby, and whether the two defaults
// are equal.
func (s *RoutedRead) compareDefaults(name string) (isSampled, isSame bool) {
	known := s.cache.customDefaults[s.Route.Pool]
	if known == nil {
		return false, false
	}
	primary := known.byHost[s.Route.Spec.Shard.View().Elected].hashes
	standby := known.byHost[s.Backend.Host()].hashes
	i := slices.Index(known.names, name)
	isSampled = i >= 0 && i < min(len(primary), len(standby))
	return isSampled, isSampled && primary[i] == standby[i]
}

// ComparesCustomDefaults reports whether any read has used the default of a custom setting. If not, CustomDefaultsQuery always returns nil.
func (r *RoutingCache) ComparesCustomDefaults() bool { return r.customDefaults != nil }

// CustomDefaultsQuery returns the query that samples the server's defaults of custom settings before a lease's first request. It returns
// nil if no sample is due.
func (r *RoutingCache) CustomDefaultsQuery(l *relay.Lease) *relay.InternalQuery {
	known := r.customDefaults[l.Route.Pool]
	if known == nil || l.Route.CatalogWatch == nil {
		return nil
	}
	host := l.Backend.Host()
	last := known.byHost[host]
	if last.nameCount == len(known.names) && l.Now().Sub(last.at) < l.Route.CatalogWatch.ConfiguredInterval()/2 {
		return nil
	}
	sample := defaultsSample{nameCount: len(known.names), at: l.Now()}
	q := relay.NewInternalQuery(relay.BeforeRequest, catalog.CustomSettingDefaultsQuery(known.names))
	q.OnResult = func(answers []byte) *pgerr.Error {
		if relay.FirstError(answers) == nil {
			for _, row := range wire.Rows(answers) {
				sample.hashes = append(sample.hashes, string(bytes.Join(row, nil)))
			}
		}
		client.PutBounded(&known.byHost, host, sample)
		return nil
	}
	return q
}

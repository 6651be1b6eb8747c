package shard

import "fencepost/internal/role"

// isRedundantPartialObservation reports whether an observation from a pool's connection is incomplete and shows nothing new. The pool's
// role may have fewer privileges than the monitor's, and its incomplete observation must not replace the monitor's complete one. That a
// host other than the elected one is in recovery never counts as new.
func (a *decider) isRedundantPartialObservation(o role.Observation) bool {
	if !o.IsPartial {
		return false
	}
	view := a.election.View()
	if o.Host != view.Elected {
		return o.Verdict == role.InRecovery || o.SystemID == 0
	}
	known := view.Evidence
	isSameCluster := o.SystemID == 0 || o.SystemID == known.SystemID
	isSameRun := o.Started.IsZero() || o.Started.Equal(known.Started)
	// Without pg_show_all_settings(), a read-only server looks like a writable one with a read-only role. So Writable is no news.
	isSameRole := o.Verdict == known.Verdict || o.Verdict == role.Writable
	return isSameCluster && isSameRun && isSameRole && o.Timeline == known.Timeline
}

package shard

import "fencepost/internal/role"

// addsNothing reports whether an answer on a pool's connection lacks something and changes nothing. The pool's role may have fewer
// privileges than the monitor's, and such an answer must not take the place of the monitor's complete one.
func (a *decider) addsNothing(o role.Observation) bool {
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
	// Without pg_show_all_settings(), a read-only server looks like a read-only role.
	isSameRole := o.Verdict == known.Verdict || o.Verdict == role.Writable
	return isSameCluster && isSameRun && isSameRole && o.Timeline == known.Timeline
}

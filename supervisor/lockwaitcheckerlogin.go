package supervisor

import (
	"fencepost/actors/admin/introspect"
	"fencepost/actors/barrier"
)

// LockWaitChecker implements introspect.Process.
func (s *Fencepost) LockWaitChecker() *introspect.LockWaitChecker { return s.lockChecks }

// monitorLoginOf returns the login of a shard's monitor under the current settings. It returns false for an unknown shard, and for a shard
// that has no monitor because its hosts have the role any.
func (s *Fencepost) monitorLoginOf(shard string) (barrier.LoginCandidate, bool) {
	r := &routeCache{s: s, cfg: s.Config()}
	section := r.cfg.Shards[shard]
	if section == nil || !section.IsMonitored() {
		return barrier.LoginCandidate{}, false
	}
	return r.monitorLogin(section), true
}

package supervisor

import (
	"fencepost/actors/admin/survey"
	"fencepost/actors/barrier"
)

// LockChecks implements admin.Operations.
func (s *Fencepost) LockChecks() *survey.LockChecks { return s.lockChecks }

// monitorLoginOf returns the login of a shard's monitor under the present settings. A shard without roles has no monitor.
func (s *Fencepost) monitorLoginOf(shard string) (barrier.Login, bool) {
	r := &routes{s: s, cfg: s.Config()}
	section := r.cfg.Shards[shard]
	if section == nil || !section.HasRoles() {
		return barrier.Login{}, false
	}
	return r.monitorLogin(section), true
}

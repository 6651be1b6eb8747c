package lane

import (
	"fencepost/actors/lane/pool"
	"fencepost/internal/auth"
)

// need says whom the next login is for. One for min_pool_size or failover_warm does not repeat a password that was refused.
func (hp *hostPool) need() auth.Need {
	if hp.lacksForClients() || hp.lane.logins.waitAt(hp) || hp.looksForPrimary() {
		return auth.ForClient
	}
	return auth.Optional
}

// lacksForClients reports whether more clients wait than will be served when the optional leases end.
func (hp *hostPool) lacksForClients() bool {
	lacking := 0
	for _, co := range hp.lane.waiters.asked {
		if co.at == hp && !co.IsOptional {
			lacking++
		}
	}
	hp.entries(func(e *entry) {
		if e.held() && e.lease.isOptional {
			lacking--
		}
	})
	return lacking > 0
}

// presentSource follows the reloads of the pool's password. A password for another shard must not go to this backend's server.
func (e *entry) presentSource() func() auth.Source {
	l, first := e.hp.lane, e.hp.lane.spec.Source
	return func() auth.Source {
		if l.spec.Shard != e.shard {
			return first
		}
		return l.spec.Source
	}
}

// passwordWithheld ends a backend whose login has shown nothing new, so no client gets an error for it.
func (e *entry) passwordWithheld() {
	hp := e.hp
	hp.step(pool.DialFailed{Slot: e.slot, Answer: pool.NotAsked})
	if hp.need() == auth.ForClient { // A client has come meanwhile.
		hp.step(pool.Kick{})
	}
	e.stopActor()
	hp.lane.retireIfUnused()
}

// retryLogins forgets the failed logins, because their cause may have been mended.
func (hp *hostPool) retryLogins() {
	hp.refusal, hp.rejected = nil, false
	hp.step(pool.Kick{})
}

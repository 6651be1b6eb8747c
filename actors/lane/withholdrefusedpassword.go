package lane

import (
	"fencepost/actors/lane/pool"
	"fencepost/internal/auth"
)

// loginPurpose says whether the next server login is for a client or is optional, as for min_pool_size or failover_warm. A login that looks
// for the primary counts as one for a client. An optional login withholds a password that the server has refused (auth.OptionalLogin).
func (hp *hostPool) loginPurpose() auth.LoginPurpose {
	if hp.needsConnForClients() || hp.lane.logins.waitAt(hp) || hp.looksForPrimary() {
		return auth.ForClient
	}
	return auth.OptionalLogin
}

// needsConnForClients reports whether the waiting clients outnumber the optional leases. An optional lease (Checkout.IsOptional) is one of
// Fencepost's own, and its connection can serve a client afterwards.
func (hp *hostPool) needsConnForClients() bool {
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

// currentPasswordSource returns a function that gives the pool's password source as of the latest reload. If a reload has moved the pool to
// another shard, the function gives the original source, because another shard's password must not go to this backend's server.
func (e *entry) currentPasswordSource() func() auth.Source {
	l, first := e.hp.lane, e.hp.lane.spec.Source
	return func() auth.Source {
		if l.spec.Shard != e.shard {
			return first
		}
		return l.spec.Source
	}
}

// onPasswordWithheld ends a backend whose optional login did not send a password that was refused before. The attempt has shown nothing
// new, so no client gets an error for it.
func (e *entry) onPasswordWithheld() {
	hp := e.hp
	hp.step(pool.DialFailed{Slot: e.slot, Answer: pool.NotAsked})
	if hp.loginPurpose() == auth.ForClient { // A client has come meanwhile.
		hp.step(pool.Kick{})
	}
	e.stopActor()
	hp.lane.retireIfUnused()
}

// clearLoginFailures forgets the failed logins, because their cause may have been mended.
func (hp *hostPool) clearLoginFailures() {
	hp.refusal = nil
	hp.rejected = false
	hp.step(pool.Kick{})
}

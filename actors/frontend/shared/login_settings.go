package shared

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/actors/lane"
	"fencepost/internal/monotime"
	"fencepost/internal/state"
)

// ResetRisk says whether code will reset a setting of a client's connection string.
type ResetRisk uint8

// The risks, in ascending order.
const (
	NoReset       ResetRisk = iota
	UnknownReset            // nothing suggests a reset, but the catalog may lack the code
	PossibleReset           // the database has such code, or the client's code cannot be analysed, or the client is in session mode
	KnownReset              // the client runs such code
)

const (
	// minPlaces is the number of sets that even the smallest pool admits.
	minPlaces = 4
	// crowdedFor is how long a pool admits no guess after it was asked for too many sets. Such a pool, for example one with a search_path
	// for each tenant, would otherwise pay many server logins for code that may never run.
	crowdedFor = 10 * time.Minute
	// unusedSetAge is how long a set must be unused before another one can take its place. It bounds the rate of server logins if there
	// are more sets than places.
	unusedSetAge = time.Minute
)

// LoginSettingsRegistry knows the sets of startup settings for which a pool has server connections of their own
// (lane.PoolKey.LoginSettings). The zero value is empty. It is safe for any goroutine.
type LoginSettingsRegistry struct {
	isInUse atomic.Bool

	mu    sync.Mutex // guards pools and all that it leads to
	pools map[lane.PoolKey]*loginSettingsOfPool
}

type loginSettingsOfPool struct {
	sets map[state.Settings]*loginSettingsUse
	// crowdedUntil is the time until which only a KnownReset is admitted.
	crowdedUntil monotime.Time
}

type loginSettingsUse struct {
	risk   ResetRisk // the highest so far
	usedAt monotime.Time
	// clients counts the connected clients that were admitted with this set. It needs no lock.
	clients atomic.Int32
}

// isVacated reports whether the clients of a known reset have left. The set is still remembered, since learning it again can cost a client
// an error.
func (u *loginSettingsUse) isVacated() bool { return u.risk == KnownReset && u.clients.Load() == 0 }

// LoginSettingsPlace records with which set a client was admitted last. The zero value means none.
type LoginSettingsPlace struct{ use *loginSettingsUse }

// Leave must be called when the client disconnects.
func (p *LoginSettingsPlace) Leave() {
	if p.use != nil {
		p.use.clients.Add(-1)
		p.use = nil
	}
}

func (p *LoginSettingsPlace) take(use *loginSettingsUse) {
	p.Leave()
	p.use = use
	use.clients.Add(1)
}

// IsInUse reports whether any set has ever been admitted. It takes no lock.
func (r *LoginSettingsRegistry) IsInUse() bool { return r.isInUse.Load() }

// Admit reports whether clients with these settings get server connections that have logged in with them. A set that was admitted earlier
// needs no risk, unless that was only an UnknownReset. place belongs to the client that asks.
func (r *LoginSettingsRegistry) Admit(place *LoginSettingsPlace, route *Route, settings state.Settings, risk ResetRisk, now monotime.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.pools[route.Pool]
	if p == nil {
		if risk == NoReset {
			return false
		}
		if r.pools == nil {
			r.pools = map[lane.PoolKey]*loginSettingsOfPool{}
		}
		p = &loginSettingsOfPool{sets: map[state.Settings]*loginSettingsUse{}}
		r.pools[route.Pool] = p
		r.isInUse.Store(true)
	}
	use := p.sets[settings]
	if use != nil && use.risk == UnknownReset && risk == NoReset {
		delete(p.sets, settings)
		return false
	}
	if use == nil {
		if !p.makeRoom(risk, route.Spec, now) {
			return false
		}
		use = &loginSettingsUse{}
		p.sets[settings] = use
	}
	use.risk = max(use.risk, risk)
	use.usedAt = now
	place.take(use)
	return true
}

// makeRoom reports whether one more set may be added, after it has dropped the sets that need their places less. Each set needs a server
// connection, so the number of places depends on the pool's size.
func (p *loginSettingsOfPool) makeRoom(risk ResetRisk, spec *lane.PoolSpec, now monotime.Time) bool {
	if risk == NoReset || risk < KnownReset && now < p.crowdedUntil {
		return false
	}
	places, placesForGuesses := max(spec.Size/2, minPlaces), minPlaces-1
	if spec.Session { // Every client is a guess here, and as many as the pool's size can be connected at once.
		places = max(spec.Size, minPlaces)
		placesForGuesses = places
	}
	if p.takenPlaces(places) >= placesForGuesses {
		// A known reset is forgotten only if its place is needed, because learning it again can cost a client an error.
		maps.DeleteFunc(p.sets, func(_ state.Settings, use *loginSettingsUse) bool {
			if now.Sub(use.usedAt) < unusedSetAge {
				return use.risk == UnknownReset && risk > UnknownReset
			}
			return use.risk < KnownReset || p.takenPlaces(places) >= places
		})
	}
	if hasRoom := p.takenPlaces(places) < placesForGuesses; hasRoom || risk == UnknownReset {
		return hasRoom
	}
	p.crowdedUntil = now.Add(crowdedFor)
	maps.DeleteFunc(p.sets, func(_ state.Settings, use *loginSettingsUse) bool { return use.risk < KnownReset })
	return risk == KnownReset && p.takenPlaces(places) < places
}

// takenPlaces counts the sets, except for up to maxVacated vacated ones. Without that bound, hundreds of tenants that connect for each
// request would cost a server login each time.
func (p *loginSettingsOfPool) takenPlaces(maxVacated int) int {
	vacated := 0
	for _, use := range p.sets {
		if use.isVacated() {
			vacated++
		}
	}
	return len(p.sets) - min(vacated, maxVacated)
}

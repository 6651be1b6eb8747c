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
}

// IsInUse reports whether any set has ever been admitted. It takes no lock.
func (r *LoginSettingsRegistry) IsInUse() bool { return r.isInUse.Load() }

// Admit reports whether clients with these settings get server connections that have logged in with them. A set that was admitted earlier
// needs no risk, unless that was only an UnknownReset.
func (r *LoginSettingsRegistry) Admit(route *Route, settings state.Settings, risk ResetRisk, now monotime.Time) bool {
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
	if len(p.sets) >= placesForGuesses {
		// A known reset is forgotten only if its place is needed, because learning it again can cost a client an error.
		maps.DeleteFunc(p.sets, func(_ state.Settings, use *loginSettingsUse) bool {
			isExpendable := use.risk < KnownReset || len(p.sets) >= places
			mustYield := use.risk == UnknownReset && risk > UnknownReset
			return mustYield || isExpendable && now.Sub(use.usedAt) >= unusedSetAge
		})
	}
	if hasRoom := len(p.sets) < placesForGuesses; hasRoom || risk == UnknownReset {
		return hasRoom
	}
	p.crowdedUntil = now.Add(crowdedFor)
	maps.DeleteFunc(p.sets, func(_ state.Settings, use *loginSettingsUse) bool { return use.risk < KnownReset })
	return risk == KnownReset && len(p.sets) < places
}

package login

import (
	"context"
	"errors"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
)

// userSearch finds the secret of a client's user. It does not refer to the Login, so another goroutine can run it.
type userSearch struct {
	access      *auth.Access
	demand      auth.Demand
	user        string
	peer        uint32
	peerKnown   bool
	mustBeKnown bool
	listed      *auth.Secret // It is nil if the settings do not list the user.
	// lookup runs auth_query. It is nil if there is none, or if the settings suffice.
	lookup func(context.Context, string) (*auth.Secret, error)
}

func (st *Login) searchFor(demand auth.Demand) userSearch {
	settings := st.Settings
	s := userSearch{
		access: settings.Access, demand: demand, user: st.User, peer: st.peer, peerKnown: st.peerKnown,
		mustBeKnown: demand.NeedsKnownUser(settings.TrustListedOnly),
		listed:      settings.Access.Secret(st.User),
	}
	// PgBouncer does not look up a user of auth_file, even if its password is empty.
	lacksSecret := s.listed == nil || !s.listed.HasPassword() && !settings.LikePgBouncer
	switch {
	case settings.Lookup == nil:
	case demand.NeedsSecret() && lacksSecret:
		s.lookup = settings.Lookup(st.Database, demand.Method)
	case s.mustBeKnown && s.listed == nil:
		s.lookup = settings.Lookup(st.Database, auth.Trust) // Any other method would get a mock for an unknown user.
		// An auth_query often leaves out the auth_user. PgBouncer admits the users that its settings name, even if the query has no row.
		needsNoRow := s.lookup != nil && demand.IsPeerOrCert() && settings.NamesUser(st.User)
		s.mustBeKnown = !needsNoRow
	}
	return s
}

// run blocks on the system's list of users, and on auth_query until ctx ends.
func (s *userSearch) run(ctx context.Context) identified {
	if s.demand.Peer {
		if refusal := s.access.CheckPeer(s.demand, s.peer, s.peerKnown, s.user); refusal != nil {
			return identified{err: refusal}
		}
	}
	if s.lookup == nil {
		return s.conclude(s.listed)
	}
	found, err := s.lookup(ctx, s.user)
	if refusal, ok := errors.AsType[shared.LookupRefusal](err); ok {
		return identified{err: refusal.Err}
	}
	if err != nil {
		return identified{err: pgerr.LookupFailed(err)}
	}
	return s.conclude(found)
}

// conclude returns the result for the secret that was found, which is nil for an unknown user.
func (s *userSearch) conclude(secret *auth.Secret) identified {
	if s.mustBeKnown && secret == nil {
		return identified{err: s.demand.RefuseUnknown(s.user, s.lookup != nil)}
	}
	return identified{demand: s.demand, secret: secret}
}

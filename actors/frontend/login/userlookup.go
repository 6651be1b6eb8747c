package login

import (
	"context"
	"errors"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
)

// userLookup finds the secret of a client's user. It does not refer to the Login, so another goroutine can run it.
type userLookup struct {
	access           *auth.ClientPolicy
	requirements     auth.ClientRequirements
	user             string
	peerUID          uint32
	peerKnown        bool
	mustBeKnown      bool
	configuredSecret *auth.Secret // It is nil if the settings do not list the user.
	// authQuery runs auth_query. It is nil if there is none, or if the settings suffice.
	authQuery func(context.Context, string) (*auth.Secret, error)
}

func (st *Login) newUserLookup(demand auth.ClientRequirements) userLookup {
	settings := st.Settings
	s := userLookup{
		access: settings.Access, requirements: demand, user: st.User, peerUID: st.peerUID, peerKnown: st.peerKnown,
		mustBeKnown:      demand.NeedsKnownUser(settings.TrustListedOnly),
		configuredSecret: settings.Access.UserSecret(st.User),
	}
	// PgBouncer does not look up a user of auth_file, even if its password is empty.
	lacksSecret := s.configuredSecret == nil || !s.configuredSecret.HasPassword() && !settings.LikePgBouncer
	switch {
	case settings.AuthQueryFor == nil:
	case demand.NeedsSecret() && lacksSecret:
		s.authQuery = settings.AuthQueryFor(st.Database, demand.Method)
	case s.mustBeKnown && s.configuredSecret == nil:
		s.authQuery = settings.AuthQueryFor(st.Database, auth.Trust) // With any other method, an unknown user would get a mock secret.
		// An auth_query often leaves out the auth_user. PgBouncer admits the users that its settings name, even if the query has no row.
		needsNoRow := s.authQuery != nil && demand.IsPeerOrCert() && settings.NamesUser(st.User)
		s.mustBeKnown = !needsNoRow
	}
	return s
}

// run looks up the user. It may block on the operating system's user database, and on auth_query until ctx ends.
func (s *userLookup) run(ctx context.Context) userLookupResult {
	if s.requirements.NeedsPeerCheck {
		if refusal := s.access.CheckPeer(s.requirements, s.peerUID, s.peerKnown, s.user); refusal != nil {
			return userLookupResult{err: refusal}
		}
	}
	if s.authQuery == nil {
		return s.resultFor(s.configuredSecret)
	}
	found, err := s.authQuery(ctx, s.user)
	if refusal, ok := errors.AsType[shared.AuthQueryRefusal](err); ok {
		return userLookupResult{err: refusal.Err}
	}
	if err != nil {
		return userLookupResult{err: pgerr.LookupFailed(err)}
	}
	return s.resultFor(found)
}

// resultFor returns the result for the secret that was found, which is nil for an unknown user.
func (s *userLookup) resultFor(secret *auth.Secret) userLookupResult {
	if s.mustBeKnown && secret == nil {
		return userLookupResult{err: s.requirements.UnknownUserError(s.user, s.authQuery != nil)}
	}
	return userLookupResult{requirements: s.requirements, secret: secret}
}

package connectcheck

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"fencepost/internal/auth/hba"
	"fencepost/internal/config"
	"fencepost/internal/tlsconf"
)

// This file finds clients that the settings are evidently meant to admit, but would refuse. Fencepost still starts with such settings, to
// serve the other clients.

func (r *report) checkClientCAs(cfg *config.Config) error {
	if !cfg.RequiresClientCertificates() {
		return nil
	}
	files, _ := cfg.Fencepost.ClientTLS().Read() // checkCertificates reports any error.
	switch fault := cmp.Or(tlsconf.MissingRootCAWarning(files), tlsconf.CAWithoutIssuerWarning(files)); {
	case fault != "":
		r.printLine("client_tls_ca_file: FAILED: the file %s", fault)
	case tlsconf.NoRootHasValidCRL(files, time.Now()):
		r.printLine("client_tls_crl_file: FAILED: the file has no valid list of a root CA, so every certificate is refused: add the root's current list")
	default:
		return nil
	}
	return errors.New("clients with a certificate would be refused")
}

func (p *loginPlan) checkConsoleUsers(ctx context.Context, r *report, logins *loginRunner) (err error) {
	users := slices.Concat(p.cfg.Fencepost.AdminUsers, p.cfg.Fencepost.StatsUsers)
	slices.Sort(users)
	for _, user := range slices.Compact(users) {
		isOwner := config.IsConsole(user) // Fencepost's own system user logs in under the console's names, whatever the rules say.
		needsLookup := !isOwner && !p.cfg.IsListedUser(user) && p.reliesOnPeerOrCert(user)
		if needsLookup && !p.authQueryMayAdmit(ctx, user, logins) {
			r.printLine(`console: FAILED: %q is in admin_users or stats_users, but peer and cert admit only users whom Fencepost knows. `+
				`Add the line %[1]q "" to auth_file, or an empty section [users.%[1]q] to a TOML file`, user)
			err = errors.New("a user of the console would be refused")
		}
	}
	return err
}

// reliesOnPeerOrCert reports whether peer or cert authentication applies to a user of the console. Those methods admit only users whom
// Fencepost knows. It returns false if a method that admits unknown users applies as well.
func (p *loginPlan) reliesOnPeerOrCert(user string) bool {
	if p.cfg.Rules == nil {
		return p.cfg.Fencepost.AuthType == config.AuthCert
	}
	methods := slices.Concat(p.cfg.Rules.MethodsFor(user, "fencepost"), p.cfg.Rules.MethodsFor(user, "pgbouncer"))
	meets := func(m hba.Method) bool { return slices.Contains(methods, m) }
	hasOtherWayIn := meets(hba.Directory) || meets(hba.PAM) || meets(hba.Trust) && !p.cfg.Fencepost.TrustListedOnly
	return (meets(hba.Peer) || meets(hba.Cert)) && !hasOtherWayIn
}

// authQueryMayAdmit reports whether auth_query may find a user of the console. It returns false if the console has no auth_query, or if a
// server has run the query and not found the user. The query is not run for a user that the settings mention (Config.MentionsUser).
func (p *loginPlan) authQueryMayAdmit(ctx context.Context, user string, logins *loginRunner) bool {
	l, looksUp := p.cfg.Lookup("fencepost")
	if !looksUp || p.cfg.MentionsUser(user) {
		return looksUp
	}
	attempts := p.attemptsAtEachHost(loginAttempt{authQuery: l.Query, userToLookUp: user, isOptional: true}, account{l.Database.Shard, l.User, l.Password}, l.Database.DBName)
	logins.run(ctx, attempts)
	return !slices.ContainsFunc(attempts, func(v *loginAttempt) bool { return v.hasSucceeded() && !v.authQueryFoundUser })
}

package checkup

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

// This file finds clients that the settings are meant to admit, and refuse. Fencepost still starts with them, to serve the others.

func (r *report) checkClientCAs(cfg *config.Config) error {
	if !cfg.RequiresClientCertificates() {
		return nil
	}
	files, _ := cfg.Fencepost.ClientTLS().Read() // checkCertificates reports an error.
	switch fault := cmp.Or(tlsconf.CAWarning(files), tlsconf.IssuerWarning(files)); {
	case fault != "":
		r.say("client_tls_ca_file: FAILED: the file %s", fault)
	case tlsconf.LacksRootList(files, time.Now()):
		r.say("client_tls_crl_file: FAILED: the file has no valid list of a root CA, so every certificate is refused: add the root's current list")
	default:
		return nil
	}
	return errors.New("clients with a certificate would be refused")
}

func (p *plan) checkConsoleUsers(ctx context.Context, r *report, logins *runner) (err error) {
	users := slices.Concat(p.cfg.Fencepost.AdminUsers, p.cfg.Fencepost.StatsUsers)
	slices.Sort(users)
	for _, user := range slices.Compact(users) {
		isOwner := config.IsConsole(user) // Fencepost's own system user logs in under these names, whatever the rules say.
		needsLookup := !isOwner && !p.cfg.Knows(user) && p.reliesOnPeerOrCert(user)
		if needsLookup && !p.lookupMayAdmit(ctx, user, logins) {
			r.say(`console: FAILED: %q is in admin_users or stats_users, but peer and cert admit only users whom Fencepost knows. `+
				`Add the line %[1]q "" to auth_file, or an empty section [users.%[1]q] to a TOML file`, user)
			err = errors.New("a user of the console would be refused")
		}
	}
	return err
}

// reliesOnPeerOrCert reports whether a user of the console meets one of these methods, and none that admits users whom Fencepost does not know.
func (p *plan) reliesOnPeerOrCert(user string) bool {
	if p.cfg.Rules == nil {
		return p.cfg.Fencepost.AuthType == config.AuthCert
	}
	methods := slices.Concat(p.cfg.Rules.MethodsFor(user, "fencepost"), p.cfg.Rules.MethodsFor(user, "pgbouncer"))
	meets := func(m hba.Method) bool { return slices.Contains(methods, m) }
	hasOtherWayIn := meets(hba.Directory) || meets(hba.PAM) || meets(hba.Trust) && !p.cfg.Fencepost.TrustListedOnly
	return (meets(hba.Peer) || meets(hba.Cert)) && !hasOtherWayIn
}

// lookupMayAdmit reports false if the console has no auth_query, or a server has answered it without the user.
func (p *plan) lookupMayAdmit(ctx context.Context, user string, logins *runner) bool {
	l, looksUp := p.cfg.Lookup("fencepost")
	if !looksUp || p.cfg.NamesUser(user) {
		return looksUp
	}
	visits := p.atEachHost(visit{query: l.Query, sought: user, isOptional: true}, account{l.Database.Shard, l.User, l.Password}, l.Database.DBName)
	logins.run(ctx, visits)
	return !slices.ContainsFunc(visits, func(v *visit) bool { return v.hasSucceeded() && !v.isFound })
}

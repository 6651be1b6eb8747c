package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Revoking access must not make a reload fail, because the access would then stay. So a problem that removing something can cause, such as
// "there is no user", fails only a start and "fencepost check". A running process applies the settings and logs a warning (decision 0057).

// removalPredicate reports whether a problem can be the result of removing something from the running settings.
type removalPredicate func(running *Config) bool

func alwaysRemoval(*Config) bool { return true }

// markProblemsAsRemovals calls the function note, and moves the problems that this call records to r.removals. On a reload, the predicate
// decides whether such a problem can be the result of a removal.
func (r *reader) markProblemsAsRemovals(test removalPredicate, note func()) {
	first := len(r.problems)
	note()
	for _, p := range r.problems[first:] {
		p.isRemoval = test
		r.removals = append(r.removals, p)
	}
	r.problems = r.problems[:first]
}

// IsTolerableOnReload reports whether all problems in err, an error of Load, are of a kind that removing something from the settings can
// cause. A running process may then accept those settings.
func IsTolerableOnReload(err error) bool {
	problems, ok := errors.AsType[*Problems](err)
	return ok && problems.reduced != nil
}

// reconcileReloaded takes the result of loading the new settings, and returns the settings that replace c in a running process. It
// tolerates problems that come from removals, keeps the monitors' logins, and rejects an auth_file that has vanished or is truncated.
func (c *Config) reconcileReloaded(next *Config, err error) (*Config, error) {
	if err != nil {
		if next, err = c.acceptRemovals(err); err != nil {
			return nil, err
		}
	}
	c.keepMonitorLogins(next)
	return c.rejectIncompleteAuthFile(next)
}

// acceptRemovals returns the new settings although loading them failed with err, and turns their problems into warnings. Each problem must
// come from removing something from the running settings c, or have been accepted for c already. Otherwise it returns err. It also returns
// err if a newly monitored shard has no login for its monitors.
func (c *Config) acceptRemovals(err error) (*Config, error) {
	problems, ok := errors.AsType[*Problems](err)
	if !ok || problems.reduced == nil {
		return nil, err
	}
	next := problems.reduced
	for name, shard := range next.Shards {
		_, _, _, hasLogin := next.MonitorLogin(shard)
		isNewlyMonitored := shard.IsMonitored() && !c.isShardMonitored(name)
		if isNewlyMonitored && !hasLogin {
			return nil, err
		}
	}
	for _, p := range problems.List {
		p.Rule += "; the change is applied, but Fencepost cannot start with these settings"
		isAccepted := slices.ContainsFunc(c.warnings, func(w Problem) bool { return w.String() == p.String() })
		if !isAccepted && !p.isRemoval(c) {
			return nil, err
		}
		next.warnings = append(next.warnings, p)
	}
	next.StartObstacles = redactedProblemLines(problems)
	return next, nil
}

// retainedMonitorLogin is a login that a shard's monitors keep using although it was removed from the configuration files.
type retainedMonitorLogin struct {
	user     string
	password Secret
}

// keepMonitorLogins copies a shard's monitor login from c to next, with a warning, if its user was removed and next offers no other login.
func (c *Config) keepMonitorLogins(next *Config) {
	next.keptLogins = map[string]retainedMonitorLogin{}
	for _, name := range sortedKeys(next.Shards) {
		if !c.isShardMonitored(name) || !next.Shards[name].IsMonitored() {
			continue
		}
		if _, _, _, hasLogin := next.MonitorLogin(next.Shards[name]); hasLogin {
			continue
		}
		oldUser, oldPassword, _, hadLogin := c.MonitorLogin(c.Shards[name])
		if !hadLogin {
			continue
		}
		next.keptLogins[name] = retainedMonitorLogin{oldUser, oldPassword}
		rule := fmt.Sprintf("the monitors' login as %q was removed; they keep it until Fencepost stops. Set monitor_user and monitor_password", oldUser)
		next.warnings = append(next.warnings, newProblem(rule, nil, []string{"shards", name}))
	}
}

// isShardMonitored reports whether there is a shard of that name whose hosts are monitored.
func (c *Config) isShardMonitored(shard string) bool {
	return c.Shards[shard] != nil && c.Shards[shard].IsMonitored()
}

// withoutEmptyPasswords removes the empty passwords from raw, which is a user's password or a pair of the new and the old password. It
// records a problem for each (see reportIfEmptyPassword), and returns nil if no password remains.
func (r *reader) withoutEmptyPasswords(raw any, at []string) any {
	pair, _ := raw.([]any)
	switch {
	case r.reportIfEmptyPassword(raw, at):
		return nil
	case len(pair) != 2:
		return raw
	case r.reportIfEmptyPassword(pair[0], at):
		return r.withoutEmptyPasswords(pair[1], at)
	case r.reportIfEmptyPassword(pair[1], at):
		return pair[0]
	}
	return raw
}

// reportIfEmptyPassword reports whether a password is empty or names an empty file. If so, it records a problem that counts as the removal
// of the password, which a reload tolerates.
func (r *reader) reportIfEmptyPassword(raw any, at []string) bool {
	written, isText := raw.(string)
	if path, isFile := strings.CutPrefix(written, "file:"); isFile {
		contents, err := r.secrets.file(path)
		if err != nil || withoutLineEnd(contents) != "" {
			return false
		}
		r.emptyFiles = append(r.emptyFiles, newProblem("the file has become empty; to remove the password, run RELOAD", path, at))
	} else if !isText || written != "" {
		return false
	}
	_, rule := resolveSecret(written, r.secrets)
	r.markProblemsAsRemovals(alwaysRemoval, func() { r.problem(rule, nil, at...) })
	return true
}

package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Taking access away must not make a reload fail, because the access would then stay. So a problem that a removal can cause, such as
// "there is no user", stops only a start and the command check. A running process applies the settings and warns (decision 0057).

// removalTest reports whether a problem can be the result of removing something from the running settings.
type removalTest func(running *Config) bool

func always(*Config) bool { return true }

// asRemoval marks the problems that note adds as ones that a removal can cause.
func (r *reader) asRemoval(test removalTest, note func()) {
	first := len(r.problems)
	note()
	for _, p := range r.problems[first:] {
		p.isRemoval = test
		r.removals = append(r.removals, p)
	}
	r.problems = r.problems[:first]
}

// MayReload reports whether a running process may accept the settings for which Load has returned err.
func MayReload(err error) bool {
	problems, ok := errors.AsType[*Problems](err)
	return ok && problems.reduced != nil
}

// successor takes the result of loading new settings, and returns those that replace c in a running process.
func (c *Config) successor(next *Config, err error) (*Config, error) {
	if err != nil {
		if next, err = c.acceptRemovals(err); err != nil {
			return nil, err
		}
	}
	c.keepMonitorLogins(next)
	return c.keepUsers(next)
}

// acceptRemovals returns the settings that err has refused, if all their problems come from removals. Otherwise it returns err.
func (c *Config) acceptRemovals(err error) (*Config, error) {
	problems, ok := errors.AsType[*Problems](err)
	if !ok || problems.reduced == nil {
		return nil, err
	}
	next := problems.reduced
	for name, shard := range next.Shards {
		_, _, _, hasLogin := next.MonitorLogin(shard)
		isNewlyMonitored := shard.HasRoles() && !c.monitors(name)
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
	next.StartObstacles = withoutSecrets(problems)
	return next, nil
}

// keptLogin is a login of the monitors that the files have lost.
type keptLogin struct {
	user     string
	password Secret
}

// keepMonitorLogins lets the monitors go on with the login of a user who was removed, if the settings offer no other.
func (c *Config) keepMonitorLogins(next *Config) {
	next.keptLogins = map[string]keptLogin{}
	for _, name := range sortedKeys(next.Shards) {
		if !c.monitors(name) || !next.Shards[name].HasRoles() {
			continue
		}
		if _, _, _, hasLogin := next.MonitorLogin(next.Shards[name]); hasLogin {
			continue
		}
		oldUser, oldPassword, _, hadLogin := c.MonitorLogin(c.Shards[name])
		if !hadLogin {
			continue
		}
		next.keptLogins[name] = keptLogin{oldUser, oldPassword}
		rule := fmt.Sprintf("the monitors' login as %q was removed; they keep it until Fencepost stops. Set monitor_user and monitor_password", oldUser)
		next.warnings = append(next.warnings, newProblem(rule, nil, []string{"shards", name}))
	}
}

// monitors reports whether there is a shard of that name whose hosts are monitored.
func (c *Config) monitors(shard string) bool {
	return c.Shards[shard] != nil && c.Shards[shard].HasRoles()
}

// withoutEmptyPasswords takes a user's password, or its new and its old one, and leaves out those that are empty. It returns nil if
// none remains.
func (r *reader) withoutEmptyPasswords(raw any, at []string) any {
	pair, _ := raw.([]any)
	switch {
	case r.notesEmptyPassword(raw, at):
		return nil
	case len(pair) != 2:
		return raw
	case r.notesEmptyPassword(pair[0], at):
		return r.withoutEmptyPasswords(pair[1], at)
	case r.notesEmptyPassword(pair[1], at):
		return pair[0]
	}
	return raw
}

// notesEmptyPassword reports whether a password is empty or names an empty file, and notes the problem if so.
func (r *reader) notesEmptyPassword(raw any, at []string) bool {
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
	r.asRemoval(always, func() { r.problem(rule, nil, at...) })
	return true
}

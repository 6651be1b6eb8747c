// Package connectcheck implements check --connect. It tries the logins of monitors and clients, and compares the servers with the settings
// (docs/dev/decisions/0113-check-tries-what-clients-do.md).
package connectcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"

	"fencepost/actors/shard/source"
	"fencepost/actors/shard/statefile"
	"fencepost/internal/config"
	"fencepost/internal/dns"
)

// Run writes its findings to out, and changes nothing anywhere. It returns an error in these cases: a source fails; the login of a monitor,
// a forced user or auth_user fails; a shard would get no primary; a server's certificate is refused; or the settings lock out clients with
// certificates or a user of the console. isSound is false after an error or any warning.
func Run(ctx context.Context, cfg *config.Config, out io.Writer) (isSound bool, err error) {
	r := &report{out: out, isConfigFromURL: cfg.IsOfURL()}
	cfg, unfit := r.querySources(ctx, cfg)
	p := newLoginPlan(cfg)
	attempts := p.requiredAttempts()
	logins := newLoginRunner(ctx, cfg)
	// The monitors' logins come first, because they read from the catalog which other logins would be refused.
	logins.run(ctx, filter(attempts, func(v *loginAttempt) bool { return v.monitoredShard != nil }))
	p.applyMonitorResults(attempts)
	logins.run(ctx, filter(attempts, func(v *loginAttempt) bool { return v.monitoredShard == nil }))
	failed := r.printRequiredLogins(attempts)
	ofClients := p.clientAttempts(r, attempts)
	logins.run(ctx, ofClients)
	r.printOptionalLogins(ofClients, attempts)
	p.reportRefusedConsoleUsers(r, slices.Concat(attempts, ofClients))
	r.printUntestedLogins(slices.Concat(attempts, ofClients))

	tested := slices.Concat(attempts, filter(ofClients, (*loginAttempt).hasSucceeded))
	for _, name := range slices.Sorted(maps.Keys(cfg.Shards)) {
		unfit = cmp.Or(r.checkShard(ctx, cfg, cfg.Shards[name], tested), unfit)
	}
	r.checkDefaultStateFiles(ctx, cfg)
	r.checkJoinAddresses(ctx, cfg.Fleet)
	r.checkCapacity(cfg, serverCapacities(attempts))
	r.checkCertificates(ctx, &cfg.Fencepost)
	err = cmp.Or(failed, unfit, r.checkClientCAs(cfg), p.checkConsoleUsers(ctx, r, logins))
	if err == nil { // Some servers get only optional logins, or none.
		err = RefusedCertificates(ctx, cfg)
	}
	return !r.hasWarned && err == nil, err
}

func filter[T any](all []T, wanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !wanted(one) })
}

// checkDefaultStateFiles warns if the shards that name no state_file would get none that lasts.
func (r *report) checkDefaultStateFiles(ctx context.Context, cfg *config.Config) {
	if !slices.ContainsFunc(slices.Collect(maps.Values(cfg.Shards)), (*config.Shard).UsesDefaultStateFile) {
		return
	}
	if err := statefile.CheckDefaults(ctx, cfg.Fencepost.Logfile); err != nil {
		r.warn("state files", "%v, so Fencepost would forget failovers. %s", err, statefile.HintForDefaults)
	}
}

// checkShard reports the findings about one shard. It returns an error if the shard would get no primary.
func (r *report) checkShard(ctx context.Context, cfg *config.Config, s *config.Shard, attempts []*loginAttempt) (unfit error) {
	subject := "shard " + s.Name
	if replication := describeReplication(s, attempts); replication != "" {
		r.printLine("%s: %s", subject, replication)
	}
	if warning := hostRolesWarning(s, attempts); warning != "" {
		r.warn(subject, "%s", warning)
	}
	if warning := uncheckedStandbyWarning(cfg, s, attempts); warning != "" {
		r.warn(subject, "%s", warning)
	}
	if err := statefile.CheckPath(ctx, s.StateFile); err != nil {
		r.warn(subject, "state_file cannot be used (%v). Without it, a restart forgets failovers. "+
			"Check the path and its disk, and that Fencepost's user can read the file and write to its directory", err)
	}
	if why := whyNoPrimary(cfg, s, attempts); why != "" {
		r.printLine("%s: FAILED: %s", subject, why)
		unfit = fmt.Errorf("%s would get no primary", subject)
	} else if lacksListedPrimary(s, attempts) {
		r.printNote(subject, "all hosts are standbys, so Fencepost will report that the shard has no primary. List the primary too, even if clients only read")
	} else if note := freshReadsAdvice(cfg, s, attempts); note != "" {
		r.printNote(subject, "%s", note)
	}
	if note := monitorLoggingAdvice(s, attempts); note != "" {
		r.printNote(subject, "%s", note)
	}
	for _, warning := range recoveryConflictWarnings(cfg, s, attempts) {
		r.warn(subject, "%s", warning)
	}
	return unfit
}

func (r *report) checkJoinAddresses(ctx context.Context, fleet *config.Fleet) {
	if fleet == nil {
		return
	}
	for _, entry := range fleet.Join {
		host, _, _ := net.SplitHostPort(entry) // The settings have been checked.
		if _, err := dns.DefaultCache.LookupNetIP(ctx, "ip", host); err != nil {
			r.warn("fleet", "a name in join has no address (%v). Correct it, unless it lists only running members and none runs yet", err)
		}
	}
}

// querySources queries each source and writes a line about it. It returns a copy of the settings, in which a shard without hosts has the
// cluster members that a source has listed as its hosts. The error says that a source gave no usable answer.
func (r *report) querySources(ctx context.Context, cfg *config.Config) (_ *config.Config, sourceErr error) {
	found := *cfg
	found.Shards = map[string]*config.Shard{}
	for _, name := range slices.Sorted(maps.Keys(cfg.Shards)) {
		s := *cfg.Shards[name]
		found.Shards[name] = &s
		for _, c := range cfg.SourcesOf(&s) {
			if c.Manager == config.Webhook {
				continue
			}
			answer, err := source.Ask(ctx, c)
			said := answer.String()
			if err != nil {
				said, sourceErr = "FAILED: "+err.Error(), errors.New("a source gave no usable answer")
			}
			r.printLine("shard %s, source %s: %s", name, c.URL, said)
			for _, warning := range answer.Warnings(resolveHosts(ctx, cfg, cfg.Shards[name].Hosts)) {
				r.warn("shard "+name+", source "+c.URL, "%s", warning)
			}
			if len(s.Hosts) == 0 {
				for _, m := range answer.Members {
					s.Hosts = append(s.Hosts, config.Host{Addr: m.Name})
				}
			}
		}
	}
	return &found, sourceErr
}

// Package checkup is check --connect. It tries the logins of monitors and clients, and compares the servers with the settings
// (docs/dev/decisions/0113-check-tries-what-clients-do.md).
package checkup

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
	"fencepost/actors/shard/store"
	"fencepost/internal/config"
	"fencepost/internal/dns"
)

// Run writes what it finds to out, and changes nothing anywhere. It returns an error if a source, or the login of a monitor, a forced
// user or auth_user fails, if a shard would get no primary, or if the settings lock out certificates or a user of the console.
// isSound is false then, and after any warning.
func Run(ctx context.Context, cfg *config.Config, out io.Writer) (isSound bool, err error) {
	r := &report{out: out, isOfURL: cfg.IsOfURL()}
	cfg, unfit := r.askSources(ctx, cfg)
	p := newPlan(cfg)
	visits := p.requiredVisits()
	logins := newRunner(ctx, cfg)
	// The monitors' logins come first, because they read which of the others would be refused.
	logins.run(ctx, only(visits, func(v *visit) bool { return v.monitors != nil }))
	p.learn(visits)
	logins.run(ctx, only(visits, func(v *visit) bool { return v.monitors == nil }))
	failed := r.tellRequired(visits)
	ofClients := p.clientVisits(r, visits)
	logins.run(ctx, ofClients)
	r.tellOptional(ofClients, visits)
	p.tellRefusedGuesses(r, slices.Concat(visits, ofClients))
	r.tellUntested(slices.Concat(visits, ofClients))

	tested := slices.Concat(visits, only(ofClients, (*visit).hasSucceeded))
	for _, name := range slices.Sorted(maps.Keys(cfg.Shards)) {
		unfit = cmp.Or(r.checkShard(ctx, cfg, cfg.Shards[name], tested), unfit)
	}
	r.checkJoin(ctx, cfg.Fleet)
	r.checkCapacity(cfg, roomOfServers(visits))
	r.checkCertificates(ctx, &cfg.Fencepost)
	err = cmp.Or(failed, unfit, r.checkClientCAs(cfg), p.checkConsoleUsers(ctx, r, logins))
	return !r.hasWarned && err == nil, err
}

func only[T any](all []T, wanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !wanted(one) })
}

// checkShard returns an error if the shard would get no primary.
func (r *report) checkShard(ctx context.Context, cfg *config.Config, s *config.Shard, visits []*visit) (unfit error) {
	subject := "shard " + s.Name
	if replication := describeReplication(s, visits); replication != "" {
		r.say("%s: %s", subject, replication)
	}
	if warning := aboutHosts(s, visits); warning != "" {
		r.warn(subject, "%s", warning)
	}
	if err := store.Check(ctx, s.StateFile); err != nil {
		r.warn(subject, "state_file cannot be used (%v). Without it, a restart forgets failovers. "+
			"Check the path and its disk, and that Fencepost's user can read the file and write to its directory", err)
	}
	if why := unserved(cfg, s, visits); why != "" {
		r.say("%s: FAILED: %s", subject, why)
		unfit = fmt.Errorf("%s would get no primary", subject)
	} else if lacksListedPrimary(s, visits) {
		r.note(subject, "all hosts are standbys, so Fencepost will report that the shard has no primary. List the primary too, even if clients only read")
	} else if note := aboutFresh(cfg, s, visits); note != "" {
		r.note(subject, "%s", note)
	}
	if note := aboutAudit(s, visits); note != "" {
		r.note(subject, "%s", note)
	}
	for _, warning := range aboutConflicts(cfg, s, visits) {
		r.warn(subject, "%s", warning)
	}
	return unfit
}

func (r *report) checkJoin(ctx context.Context, fleet *config.Fleet) {
	if fleet == nil {
		return
	}
	for _, entry := range fleet.Join {
		host, _, _ := net.SplitHostPort(entry) // The settings have been checked.
		if _, err := dns.Default.LookupNetIP(ctx, "ip", host); err != nil {
			r.warn("fleet", "a name in join has no address (%v). Correct it, unless it lists only running members and none runs yet", err)
		}
	}
}

// askSources writes a line for each source. In the settings that it returns, a shard without hosts has the members as its hosts.
func (r *report) askSources(ctx context.Context, cfg *config.Config) (_ *config.Config, silent error) {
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
				said, silent = "FAILED: "+err.Error(), errors.New("a source gave no usable answer")
			}
			r.say("shard %s, source %s: %s", name, c.URL, said)
			for _, warning := range answer.Warnings(resolve(ctx, cfg, cfg.Shards[name].Hosts)) {
				r.warn("shard "+name+", source "+c.URL, "%s", warning)
			}
			if len(s.Hosts) == 0 {
				for _, m := range answer.Members {
					s.Hosts = append(s.Hosts, config.Host{Addr: m.Name})
				}
			}
		}
	}
	return &found, silent
}

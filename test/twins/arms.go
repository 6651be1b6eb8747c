package twins

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Arm is how Fencepost is set up for a script, and what lies between it and the others.
type Arm struct {
	Process
	// Enabled are those of optionalSettings that Fencepost has during the script.
	Enabled []string
	// CutsRequests says that the script's messages have Cuts.
	CutsRequests bool
}

// Process is the part of an Arm that only a restart of Fencepost changes.
type Process struct {
	WithoutCatalog bool // Fencepost never knows the catalog
	CutsAnswers    bool // a relay cuts the servers' bytes
}

// optionalSettings change how Fencepost handles a client's requests. Each has its default here. A bare name stands for name=true.
var optionalSettings = map[string]string{
	"defer_begin":                  "false",
	"prepare_unnamed":              "false",
	"resolve_commits":              "false",
	"failover_replay_transactions": "false",
	"server_reset_query_always":    "false",
	"session_isolation=always":     "auto",
	"failover_enabled=false":       "true",
	"track_queries=false":          "true",
	congested:                      "0",
}

// features are the optional settings that add a mechanism. The others take one away or go around it, and so could hide its faults.
var features = []string{"defer_begin", "prepare_unnamed", "resolve_commits", "failover_replay_transactions"}

// combinations are what seeds take in turn. Their number is a prime, so that each meets all other choices of armOf.
var combinations = [][]string{
	nil,
	features,
	{"defer_begin"},
	{"prepare_unnamed"},
	{"resolve_commits"},
	{"failover_replay_transactions"},
	{"session_isolation=always"},
	{"server_reset_query_always"},
	{"failover_enabled=false"},
	{"track_queries=false"},
	{congested},
	nil,
	features,
	{"defer_begin", "prepare_unnamed"},
	{"defer_begin", "resolve_commits"},
	{"prepare_unnamed", "resolve_commits"},
	slices.Concat(features, []string{"session_isolation=always", "server_reset_query_always"}),
	slices.Concat(features, []string{congested}),
	slices.Sorted(maps.Keys(optionalSettings)),
}

// armOf returns the arm of a seed. Each choice has another prime for its period, so a long run has all combinations.
func armOf(seed uint64) Arm {
	cuts := seed % 7
	return Arm{
		Process:      Process{WithoutCatalog: seed%5 == 3, CutsAnswers: cuts == 3 || cuts == 5},
		Enabled:      combinations[seed%uint64(len(combinations))],
		CutsRequests: cuts == 1 || cuts == 5,
	}
}

// HasStandby reports whether a seed is for GenerateReads, in a run that leaves that to the seeds.
func HasStandby(seed uint64) bool { return seed%11 == 10 }

func (a Arm) String() string {
	parts := []string{cmp.Or(strings.Join(a.Enabled, " "), "default settings")}
	if a.WithoutCatalog {
		parts = append(parts, "without a catalog")
	}
	if a.CutsRequests {
		parts = append(parts, "requests cut")
	}
	if a.CutsAnswers {
		parts = append(parts, "answers cut")
	}
	return strings.Join(parts, ", ")
}

// The values of lastval_wait. The short one keeps scripts fast, because the next client waits that long after each
// nextval(). The long one is for a contested step, whose second Query has to be in time on a slow machine too.
const (
	shortLastvalWait = "1ms"
	longLastvalWait  = "10s"
)

// nameAndValue splits a setting.
func nameAndValue(setting string) (name, value string) {
	name, value, _ = strings.Cut(setting, "=")
	return name, cmp.Or(value, "true")
}

// enable gives Fencepost the given optional settings and those that the rig always has. The others get their defaults.
func (r *Rig) enable(ctx context.Context, enabled []string) error {
	wanted := defaultSettings()
	for _, setting := range slices.Concat(enabled, r.alwaysEnabled) {
		name, value := nameAndValue(setting)
		wanted[name] = value
	}
	for name, value := range wanted {
		if err := r.set(ctx, name, value); err != nil {
			return err
		}
	}
	return nil
}

// defaultSettings has the value that each optional setting has in a Fencepost that has just started.
func defaultSettings() map[string]string {
	values := map[string]string{}
	for setting, value := range optionalSettings {
		name, _ := nameAndValue(setting)
		values[name] = value
	}
	return values
}

// set changes a setting of the running Fencepost, unless it has that value already.
func (r *Rig) set(ctx context.Context, name, value string) error {
	if r.inForce[name] == value {
		return nil
	}
	if _, err := r.console.Run(ctx, fmt.Sprintf("SET %s = '%s'", name, value)); err != nil {
		return err
	}
	r.inForce[name] = value
	return nil
}

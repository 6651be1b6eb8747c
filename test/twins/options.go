package twins

import (
	"context"
	"fmt"
	"slices"
	"strconv"
)

// optionalSettings are settings of Fencepost that are off by default, and change how it handles a client's requests.
var optionalSettings = []string{"defer_begin", "prepare_unnamed", "resolve_commits"}

// seedsPerCombination is how many consecutive seeds have the same optional settings. Each change costs a reload.
const seedsPerCombination = 3

// enabledFor returns the optional settings that are on for a seed. Any 24 consecutive seeds have all eight combinations.
func enabledFor(seed uint64) (enabled []string) {
	combination := seed / seedsPerCombination
	for bit, name := range optionalSettings {
		if combination&(1<<bit) != 0 {
			enabled = append(enabled, name)
		}
	}
	return enabled
}

// The values of lastval_wait. The short one keeps scripts fast, because the next client waits that long after each
// nextval(). The long one is for a contested step, whose second Query has to be in time on a slow machine too.
const (
	shortLastvalWait = "1ms"
	longLastvalWait  = "10s"
)

// enable turns on the given optional settings and those that the rig always has. It turns the others off.
func (r *Rig) enable(ctx context.Context, enabled []string) error {
	for _, name := range optionalSettings {
		on := slices.Contains(enabled, name) || slices.Contains(r.alwaysEnabled, name)
		if err := r.set(ctx, name, strconv.FormatBool(on)); err != nil {
			return err
		}
	}
	return nil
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

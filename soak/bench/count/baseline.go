package main

import (
	"debug/buildinfo"
	"fmt"
	"go/version"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/try"
)

const (
	baselineFile     = "soak/bench/count/baseline.toml"
	baselineHeader   = "# Instructions per transaction (docs/dev/counting.md). Written by: make bench-cost UPDATE=1\n"
	maxGrowthPercent = 2
)

// counts are the instructions per transaction of each load, with the compiler that they hold for.
type counts struct {
	Go           string         `toml:"go"`
	Architecture string         `toml:"architecture"`
	Instructions map[string]int `toml:"instructions"`
}

func newCounts(program string) counts {
	build := try.Get(buildinfo.ReadFile(program))
	return counts{Go: build.GoVersion, Architecture: runtime.GOARCH, Instructions: map[string]int{}}
}

// judge prints the counts beside the baseline. It fails if one has grown too much, unless the baseline is to be rewritten.
func (l *lab) judge(measured counts) error {
	var baseline counts
	if _, err := toml.DecodeFile(baselineFile, &baseline); err != nil && !l.update {
		return err
	}
	table, grown := compare(baseline, measured)
	fmt.Print(table.Text(""))
	switch {
	case l.update:
		return os.WriteFile(baselineFile, append([]byte(baselineHeader), try.Get(toml.Marshal(measured))...), 0o644)
	case l.settings != "":
		fmt.Println("NOT CHECKED: the baseline is for the default settings.")
	case version.Lang(baseline.Go) != version.Lang(measured.Go) || baseline.Architecture != measured.Architecture:
		fmt.Printf("NOT CHECKED: the baseline is for %s on %s, and this is %s on %s. Run 'make bench-cost UPDATE=1' before your change.\n",
			baseline.Go, baseline.Architecture, measured.Go, measured.Architecture)
	case len(grown) > 0:
		return fmt.Errorf("more than %d %% above the baseline: %s\n"+
			"Find the added work with: callgrind_annotate %s/%s.callgrind\n"+
			"If it is needed, run 'make bench-cost UPDATE=1' and commit %s with the reason",
			maxGrowthPercent, strings.Join(grown, ", "), l.dir, grown[0], baselineFile)
	}
	return nil
}

// compare also returns the loads that have grown too much. A load without a baseline is one of them.
func compare(baseline, measured counts) (table figures.Table, grown []string) {
	table = figures.Table{Head: []string{"load", "instructions", "baseline", "change"}, FirstNumber: 1}
	for _, name := range slices.Sorted(maps.Keys(measured.Instructions)) {
		before := baseline.Instructions[name]
		after := measured.Instructions[name]
		percent := 100 * float64(after-before) / float64(before)
		table.Add(name, after, before, fmt.Sprintf("%+.2f %%", percent))
		if percent > maxGrowthPercent {
			grown = append(grown, name)
		}
	}
	return table, grown
}

package main

import (
	"context"
	"fmt"
	"math"
	"time"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

var twoHundredDatabases = databaseNames(200)

// manyDatabases has the scenes in which one member spreads a load over 200 databases.
type manyDatabases struct {
	statementsASecond int
}

// turn is the run of one Fencepost.
type turn struct {
	binary string
	// setting is added to the file that init writes, unless it is empty.
	setting, value string
	// period must cover a routine check of each database.
	warmUp, period time.Duration
}

// compareReleases runs this tree and the last release with the settings that init writes. The tree must not be worse.
func (s manyDatabases) compareReleases(ctx context.Context, l *beside.Lab, binaries arms[string]) []figure {
	results := s.play(ctx, l,
		turn{binary: binaries.present, warmUp: warmUp, period: 30 * time.Second},
		turn{binary: binaries.released, warmUp: warmUp, period: 30 * time.Second},
	)
	all := withReleased(results[0], results[1])
	ratio := &all[len(all)-1]
	ratio.aim = noWorseThan(ratio.released, ratioChance)
	return all
}

// compareSettings runs only this tree, with the settings that save the server work.
func (s manyDatabases) compareSettings(ctx context.Context, l *beside.Lab, binaries arms[string]) (all []figure) {
	turns := []turn{
		{binary: binaries.present, setting: "catalog_interval", value: "1m", warmUp: warmUp, period: time.Minute},
		{binary: binaries.present, setting: "session_isolation", value: "text", warmUp: 20 * time.Second, period: 20 * time.Second},
	}
	for i, result := range s.play(ctx, l, turns...) {
		for _, f := range result {
			f.name = fmt.Sprintf("%s = %q: %s", turns[i].setting, turns[i].value, f.name)
			f.released = math.NaN()
			all = append(all, f)
		}
	}
	return all
}

// play returns the figures of each turn. All turns use the same two servers, because it takes long to create the databases.
func (s manyDatabases) play(ctx context.Context, l *beside.Lab, turns ...turn) (results [][]figure) {
	ours := startDatabases(ctx, l, "none", twoHundredDatabases)
	defer stopCluster(ours)
	theirs := startDatabases(ctx, l, "none", twoHundredDatabases)
	defer stopCluster(theirs)
	for _, t := range turns {
		p := pair{fencepost: side{server: ours}, pgbouncer: side{server: theirs}}
		results = append(results, s.measure(ctx, l, p, t))
	}
	return results
}

func (s manyDatabases) measure(ctx context.Context, l *beside.Lab, p pair, t turn) []figure {
	if t.setting != "" {
		p.settings = product.Section{t.setting: t.value}
	}
	defer p.stop()
	p.start(ctx, l, t.binary, spreadTraffic(twoHundredDatabases, s.statementsASecond))
	try.To(poll.For(ctx, t.warmUp))
	all, _ := p.compareCPU(func() { try.To(poll.For(ctx, t.period)) }, 0)
	return all
}

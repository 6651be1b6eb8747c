package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// profile says how often the instruction at each address has run.
type profile map[uint64]int

// parseProfile reads a dump that callgrind has written with the flags in countInstructions (valgrind's manual, "Callgrind Format
// Specification").
func parseProfile(dump string) (profile, error) {
	p := profile{}
	followsCall := false
	for line := range strings.Lines(dump) {
		// The line after "calls=" repeats the cost of the called function.
		if strings.HasPrefix(line, "0x") && !followsCall {
			var address uint64
			var count int
			if _, err := fmt.Sscan(line, &address, &count); err != nil {
				return nil, fmt.Errorf("read callgrind's line %q: %w", line, err)
			}
			p[address] += count
		}
		followsCall = strings.HasPrefix(line, "calls=")
	}
	return p, nil
}

// cheapestByFunction takes each function from the window in which it cost least, because whatever disturbs a window adds to it.
func cheapestByFunction(windows []profile, functionAt func(address uint64) string) profile {
	costs := map[string][]int{}
	for i, window := range windows {
		for address, count := range window {
			function := functionAt(address)
			if costs[function] == nil {
				costs[function] = make([]int, len(windows))
			}
			costs[function][i] += count
		}
	}
	cheapest := profile{}
	for i, window := range windows {
		for address, count := range window {
			byWindow := costs[functionAt(address)]
			if i == slices.Index(byWindow, slices.Min(byWindow)) {
				cheapest[address] = count
			}
		}
	}
	return cheapest
}

// format writes the profile for callgrind_annotate. Inlined code has its own file and line, and the name of the function that it is in.
func (p profile) format(s symbols) []byte {
	text := []byte("# callgrind format\nevents: Ir\n")
	for _, address := range slices.Sorted(maps.Keys(p)) {
		file, line, function := s.PCToLine(address)
		text = fmt.Appendf(text, "fl=%s\nfn=%s\n%d %d\n", file, function.Name, line, p[address])
	}
	return text
}

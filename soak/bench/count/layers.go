package main

import (
	"regexp"
	"slices"

	"fencepost/soak/rig/figures"
)

// layer is a part of the data path.
type layer struct {
	name      string
	functions *regexp.Regexp
}

// layers are tried in order, and the last one takes every function.
var layers = []layer{
	{"event loop", regexp.MustCompile(`^(fencepost/internal/eventloop|syscall|internal/runtime/syscall|time)\b`)},
	{"requests", regexp.MustCompile(`^fencepost/(actors/frontend/relay|actors/backend/prepared|internal/(request|sqltext|catalog))\b`)},
	{"session", regexp.MustCompile(`^fencepost/(actors/frontend|internal/replay)\b`)},
	{"pool", regexp.MustCompile(`^fencepost/actors/(lane|shard)\b`)},
	{"answers", regexp.MustCompile(`^fencepost/(actors/backend|internal/conversation)\b`)},
	{"counting", regexp.MustCompile(`^fencepost/internal/querystats\b`)},
	{"other", regexp.MustCompile(``)},
}

func newLayersTable() figures.Table {
	table := figures.Table{Head: []string{"load"}, FirstNumber: 1}
	for _, l := range layers {
		table.Head = append(table.Head, l.name)
	}
	return table
}

// byLayer returns the instructions of a transaction in each layer. Inlined code counts for the function that it is in.
func (p profile) byLayer(functionAt func(address uint64) string) (cells []any) {
	totals := make([]int, len(layers))
	for address, count := range p {
		function := functionAt(address)
		totals[slices.IndexFunc(layers, func(l layer) bool { return l.functions.MatchString(function) })] += count
	}
	for _, total := range totals {
		cells = append(cells, total/windowTransactions)
	}
	return cells
}

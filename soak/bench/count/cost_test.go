package main

import (
	"maps"
	"slices"
	"testing"
)

func TestProfileCountsACalledFunctionOnce(t *testing.T) {
	got, err := parseProfile("events: Ir\nfn=(1) a\n0x10 3\ncfn=(2) b\ncalls=3 0x20\n0x10 90\n0x15 3\nfn=(3) a'2\n0x10 4\ntotals: 10\n")
	want := profile{0x10: 7, 0x15: 3}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestOnlyGrowthAboveTheLimitFails(t *testing.T) {
	baseline := counts{Instructions: map[string]int{"above": 1000, "at": 1000, "below": 1000}}
	measured := counts{Instructions: map[string]int{"above": 1021, "at": 1020, "below": 500, "new": 1}}
	if _, grown := compare(baseline, measured); !slices.Equal(grown, []string{"above", "new"}) {
		t.Errorf("grown: %v", grown)
	}
}

func TestEachInstructionCountsForOneLayer(t *testing.T) {
	functions := []string{"syscall.RawSyscall6", "fencepost/actors/frontend/relay.(*Pass).Run", "fencepost/actors/frontend.(*Frontend).relay", "memeqbody"}
	got := profile{0: 100, 1: 200, 2: 300, 3: 400}.byLayer(func(address uint64) string { return functions[address] })
	if want := []any{1, 2, 3, 0, 0, 0, 4}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

package twins

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// The default length of make twins.
const usualScripts = 10000

func TestALongRunHasAllArms(t *testing.T) {
	arms := map[string]bool{}
	for seed := range uint64(usualScripts) {
		arms[fmt.Sprint(armOf(seed), HasStandby(seed))] = true
	}
	settings := map[string]bool{}
	for _, enabled := range combinations {
		settings[fmt.Sprint(enabled)] = true
	}
	// A catalog, a standby, cut requests and cut answers double the number each.
	if want := len(settings) * 16; len(arms) != want {
		t.Errorf("%d arms, want %d", len(arms), want)
	}
	for setting := range optionalSettings {
		if !settings[fmt.Sprint([]string{setting})] {
			t.Errorf("%s is never on alone", setting)
		}
	}
}

func TestALongRunExceedsEachThreshold(t *testing.T) {
	lengths := map[Kind][]int{}
	for seed := range uint64(usualScripts) {
		if armOf(seed).CutsRequests { // To choose their cuts takes most of the time.
			continue
		}
		for _, step := range Generate(seed).Steps {
			for _, m := range step.Messages {
				length := m.Padding
				for _, text := range append(m.Values, m.SQL) {
					if strings.Contains(text, " bytes>") {
						length += fillerBytes(text)
					}
				}
				lengths[m.Kind] = append(lengths[m.Kind], length)
			}
		}
	}
	for _, kind := range []Kind{query, parse, bind} {
		for _, threshold := range slices.Concat(usualThresholds, hugeThresholds) {
			if !slices.ContainsFunc(lengths[kind], func(n int) bool { return n > threshold && n < 2*threshold }) {
				t.Errorf("no %s is just above %d bytes", kind, threshold)
			}
		}
	}
}

func TestAnswersAreCutAtTheSamePlacesHoweverTheyAreRead(t *testing.T) {
	var stream []byte
	for length := range byte(60) {
		stream = append(stream, 'D', 0, 0, 0, 4+length)
		stream = append(stream, make([]byte, length)...)
	}
	const seed = 1
	whole := new(answerStream).cuts(stream, seed)
	if len(whole) == 0 {
		t.Fatal("no cuts")
	}
	for end := range stream {
		var s answerStream
		s.cuts(stream[:end], seed)
		var want []int
		for _, at := range whole {
			if at > end {
				want = append(want, at-end)
			}
		}
		if got := s.cuts(stream[end:], seed); !slices.Equal(got, want) {
			t.Fatalf("after a read of %d bytes: cuts at %v, want %v", end, got, want)
		}
	}
}

package main

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
)

// verdict compares a figure with its aim.
type verdict struct {
	Cell    string   `json:"cell"`
	Arm     string   `json:"arm"`
	Over    string   `json:"over,omitempty"`
	Figure  string   `json:"figure"`
	Value   interval `json:"value"`
	Aim     float64  `json:"aim"`
	Least   bool     `json:"at_least,omitempty"` // else the aim is a most
	Noise   float64  `json:"noise"`
	Outcome outcome  `json:"outcome"`
}

type outcome string

const (
	met     outcome = "met"              // the median reaches the aim
	between outcome = "within the noise" // it does not, but this run cannot tell
	missed  outcome = "missed"           // the whole interval misses the aim, and the median by more than the noise
	absent  outcome = "not measured"     // it was tried, and failed
	few     outcome = "too few rounds"
)

// fewestRounds is how many rounds it takes to say anything: an interval of one or two is no interval.
const fewestRounds = 3

// judge holds a run against those of the aims whose arms took part.
func (r *report) judge(aims []aim) (all []verdict) {
	for _, a := range aims {
		arm, loads := cmp.Or(a.arm, armFencepost), regexp.MustCompile("^(?:"+a.loads+")$")
		for _, found := range a.figure.read(r, arm, a.over) {
			if !loads.MatchString(found.load) {
				continue
			}
			v := verdict{Cell: found.load, Arm: arm, Over: a.over, Figure: a.figure.name, Value: found.value, Aim: a.bound,
				Least: a.figure.more, Noise: found.noise, Outcome: a.outcome(found)}
			if found.rounds && found.value.N < fewestRounds && r.opts.rounds >= fewestRounds {
				v.Outcome = absent
			}
			all = append(all, v)
		}
	}
	return all
}

func (a aim) outcome(r reading) outcome {
	middle, best := r.value.Median-a.bound, r.value.Low-a.bound // by how much they miss
	if a.figure.more {
		middle, best = -middle, a.bound-r.value.High
	}
	switch {
	case r.value.N == 0:
		return absent
	case r.rounds && r.value.N < fewestRounds:
		return few
	case middle <= 0:
		return met
	case best > 0 && middle > r.noise:
		return missed
	}
	return between
}

// errMissed ends a run that has missed an aim, or that could not measure what an aim is about.
var errMissed = errors.New("the run does not meet its aims")

// failure is nil, or errMissed with a line for each cause. A load that Fencepost fails at is one, with an aim or without.
func (r *report) failure() error {
	var causes []error
	for _, v := range r.Verdicts {
		if v.Outcome == missed || v.Outcome == absent {
			causes = append(causes, fmt.Errorf("%s, %s: %s", v.Cell, v.figure(), v.Outcome))
		}
	}
	for _, row := range r.Rows {
		if row.Failed > 0 && ofThisTree(row.Arm) {
			causes = append(causes, fmt.Errorf("%s, %s: %s", row.cell, row.Arm, row.LastFail))
		}
	}
	if causes == nil {
		return nil
	}
	return fmt.Errorf("%w:\n%w", errMissed, errors.Join(causes...))
}

func (v verdict) figure() string {
	name := v.Figure
	if v.Arm != armFencepost {
		name += " of " + v.Arm
	}
	if v.Over != "" {
		name += " over " + v.Over
	}
	return name
}

package kubernetes

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/figures"
)

// request is one use of a pool.
type request struct {
	period
	client string
	err    error
}

type alertState string

const (
	pending    alertState = "pending"
	firing     alertState = "firing"
	outlasting alertState = "still active after the step"
)

type alert struct {
	name  string
	state alertState
}

// result is what happened in one stage. A request counts for the stage in which it ends.
type result struct {
	name           string
	promise        promise
	began          time.Time
	lasted         time.Duration // 0 if the stage was not completed
	requests       int
	longestRequest time.Duration
	failed         []request
	shutdown       period // of the primary or a pod, unless that was planned
	alerts         []alert
	findings       []string // problems under any promise
}

// record is all that the verdict and the report know of one kind. They read it after its lab has ended.
type record struct {
	kind string

	mu                 sync.Mutex // guards the rest, and the contents of the results
	results            []*result
	acknowledgedWrites int
	unknownWrites      int
	wrongWrites        []string
}

func (r *record) begin(s stage, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.results = append(r.results, &result{name: s.name, promise: s.promise, began: now})
}

// current needs mu.
func (r *record) current() *result { return r.results[len(r.results)-1] }

// finish completes the current stage, and returns a line about it.
func (r *record) finish(now time.Time) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.current()
	s.lasted = now.Sub(s.began)
	return s.summary()
}

func (r *record) addRequest(done request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.current()
	s.requests++
	s.longestRequest = max(s.longestRequest, done.length())
	if done.err != nil {
		s.failed = append(s.failed, done)
	}
}

func (r *record) noteShutdown(shutdown period) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current().shutdown = shutdown
}

// addAlert keeps each alert once, however many pods have raised it.
func (r *record) addAlert(a alert) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.current()
	if !slices.Contains(s.alerts, a) {
		s.alerts = append(s.alerts, a)
	}
}

// addProblem records something that fails the run in any stage. A repetition within the stage is dropped.
func (r *record) addProblem(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.current()
	finding := fmt.Sprintf(format, args...)
	if !slices.Contains(s.findings, finding) {
		s.findings = append(s.findings, finding)
	}
}

// addLedger compares a database with its book, after its last write.
func (r *record) addLedger(book *ledger.Book, found ledger.Found) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, unknown, acknowledged := book.Count()
	r.unknownWrites += unknown
	r.acknowledgedWrites += acknowledged
	faults, _ := book.Compare(found)
	r.wrongWrites = append(r.wrongWrites, faults...)
}

// problemsOfCurrent lets a run show a stage's problems without waiting for the verdict.
func (r *record) problemsOfCurrent() figures.Problems {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current().problems()
}

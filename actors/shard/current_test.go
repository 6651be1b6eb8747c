package shard

import (
	"sync/atomic"
	"testing"
	"time"
	"unsafe"
)

// An actor that thaws in the middle of a message publishes what it knew before the standstill.
func TestCurrentBesideAStalePublisher(t *testing.T) {
	s := NewShard("main")
	s.beats(time.Now().Add(-time.Minute), 3*time.Second)
	var done atomic.Bool
	go func() {
		defer done.Store(true)
		for range 200000 {
			s.Publish(&View{Elected: "a"})
		}
	}()
	for !done.Load() {
		if v := s.Current(); !v.StoodStill {
			t.Fatalf("a minute without a beat, and Current names %q", v.Elected)
		}
	}
}

// The silence of an actor that has stopped holds back writes, and no reads: nobody would end their wait.
func TestReadsOutliveTheActor(t *testing.T) {
	s := NewShard("main")
	s.beats(time.Now().Add(-time.Minute), 3*time.Second)
	if !s.Current().Holds(false) {
		t.Error("reads go on after a standstill")
	}
	s.stop()
	if v := s.Current(); v.Holds(false) || !v.Holds(true) {
		t.Errorf("reads wait: %t, writes wait: %t", v.Holds(false), v.Holds(true))
	}
}

// beforeSuspend returns a moment that was d ago by the wall clock, and is now by the monotonic clock. The package time cannot make one.
func beforeSuspend(t *testing.T, d time.Duration) time.Time {
	then := time.Now().Add(-d)
	layout := (*struct {
		_         uint64
		monotonic time.Duration
	})(unsafe.Pointer(&then))
	layout.monotonic += d
	if time.Since(then) >= d || time.Since(then.Round(0)) < d {
		t.Fatal("the layout of time.Time has changed")
	}
	return then
}

func TestSuspendedMachineHoldsWrites(t *testing.T) {
	s := NewShard("main")
	s.Publish(&View{Elected: "a"})
	s.beats(beforeSuspend(t, 24*time.Hour), time.Hour)
	if v := s.Current(); v.Elected != "" || !v.Holds(true) {
		t.Errorf("after a day of sleep, writes go to %q", v.Elected)
	}

	s.Publish(&View{Elected: "b"})
	s.beats(time.Now(), time.Hour)
	if v := s.Current(); v.Elected != "b" || v.Holds(true) {
		t.Errorf("after the new election, writes go to %q", v.Elected)
	}
}

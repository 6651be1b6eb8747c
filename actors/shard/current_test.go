package shard

import (
	"sync/atomic"
	"testing"
	"time"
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

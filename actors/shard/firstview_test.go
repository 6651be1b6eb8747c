package shard_test

import (
	"testing"
	"time"

	"fencepost/actors/shard"
)

// Clients are told for how long there has been no primary, even while the state file is being read.
func TestFirstViewDatesFromTheStart(t *testing.T) {
	before := time.Now()
	if since := shard.NewShard("main").View().Since; since.Before(before) {
		t.Errorf("there has been no primary since %v, before the start", since)
	}
}

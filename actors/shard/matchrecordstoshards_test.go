package shard_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard"
	"fencepost/actors/shard/shardstate"
)

// The console passes the record to the other processes as soon as it has the answer.
func TestKnowledgeHasForgetBeforeTheAnswer(t *testing.T) {
	inPlace(t, settings(hostA), func(p *place) {
		reply := make(chan uint64)
		p.system.Root.Send(p.pid, &shard.Forget{Reply: reply})
		synctest.Wait()
		shared := p.shard.SharedRecord().Record.Generation
		if answered := <-reply; shared != answered {
			p.t.Errorf("FORGET began generation %d, and other processes would be told %d", answered, shared)
		}
	})
}

// slowStore loads its record when a timer fires.
type slowStore struct {
	shardstate.Record
	ready <-chan time.Time
}

func (s slowStore) Load(string, zerolog.Logger) shardstate.Record {
	<-s.ready
	return s.Record
}

func (s slowStore) Save(string, shardstate.Record) (shardstate.Record, error) { return s.Record, nil }

// Sessions go on writing over a reload, so their new shard must see a failover while its file is still being read.
func TestInheritingShardDoesNotWaitForItsFile(t *testing.T) {
	onTimeline := func(timeline uint32) shardstate.Record {
		return shardstate.Record{ClusterState: shardstate.ClusterState{SystemID: cluster, Floor: shardstate.TimelineSighting{Timeline: timeline}}}
	}
	synctest.Test(t, func(t *testing.T) {
		s := settings(hostA, hostB)
		s.StateFile = "slow"
		p := newPlace(t, s)
		p.cfg.Store = slowStore{onTimeline(3), time.After(time.Second)}
		p.shard.InheritRecord(onTimeline(1))
		p.open()
		p.pass(200 * time.Millisecond)
		p.probed(primary(hostA, 1), primary(hostB, 2))
		p.wantElected(hostB)
		p.pass(time.Second)
		p.wantElected("")
		p.close()
		time.Sleep(2 * time.Second) // the runtime's throttle of dead letters
	})
}

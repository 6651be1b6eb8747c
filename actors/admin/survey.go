package admin

import (
	"context"
	"sync"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/internal/wire"
)

// Row is a row of the console by column; NULL is "".
type Row map[string]string

// Survey is what the console would say of pools, shards and the fleet at one moment.
type Survey struct {
	Pools    []*PoolRow
	PoolsErr error // not nil: the pools of some loops are missing
	Crowds   []*Crowd
	Fleet    []Row // SHOW FLEET
	FleetErr error
	Shards   []SurveyedShard
}

// SurveyedShard is a shard in a Survey.
type SurveyedShard struct {
	Described
	Summary     Row   // of SHOW SHARDS
	Hosts       []Row // of SHOW REPLICATION
	Explanation []prose.Topic
	Waiting     int           // clients in its pools' queues
	Oldest      time.Duration // of their waits
}

// TakeSurvey asks all actors, and waits until ctx ends at most. One that is silent costs its part.
func TakeSurvey(ctx context.Context, ops Operations, now time.Time) *Survey {
	s := &Survey{}
	question := AskShards(ops, ops.Shards()...)
	var asked sync.WaitGroup
	asked.Go(func() { // beside the loops, so that neither uses up the other's time
		var t *table
		t, s.FleetErr = showFleet(&execution{ops: ops, ctx: ctx})
		s.Fleet = t.byName()
	})
	rows, err := BriefLanes(ctx, ops)
	queued := queues(rows, err)
	s.Pools, s.PoolsErr = Pools(rows), err
	s.Crowds = blame(ctx, ops, queued, s.Pools)
	for _, d := range question.Answers(ctx) {
		q := queued[d.Name]
		s.Shards = append(s.Shards, SurveyedShard{d, shardsTable(queued, d).byName()[0], replicationTable(d).byName(),
			explain(d, ops.Config(), queued, now), q.waiting, q.oldest})
	}
	asked.Wait()
	return s
}

func (t *table) byName() (rows []Row) {
	for _, values := range t.rows {
		row := make(Row, len(values))
		for i, v := range values {
			if v == wire.Null {
				v = ""
			}
			row[t.names[i]] = v
		}
		rows = append(rows, row)
	}
	return rows
}

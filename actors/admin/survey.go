package admin

import (
	"context"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/prose"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/cluster"
	"fencepost/internal/guard"
	"fencepost/internal/wire"
)

// Row is a row of the console by column; NULL is "".
type Row map[string]string

// Survey is what the console would say of pools, shards and the fleet at one moment.
type Survey struct {
	Pools    []*PoolRow
	PoolsErr error           // not nil: the pools of some loops are missing
	Fleet    []Row           // SHOW FLEET
	Findings []*Finding      // the most urgent first
	Console  string          // how to reach the admin console, on which their steps run
	Shards   []SurveyedShard // in the order of their findings, then by name
}

// SurveyedShard is a shard in a Survey.
type SurveyedShard struct {
	ask.Described
	Summary     Row   // of SHOW SHARDS
	Hosts       []Row // of SHOW REPLICATION
	Explanation []prose.Topic
	Waiting     int           // clients in its pools' queues
	Oldest      time.Duration // of their waits
}

// TakeSurvey asks all actors, and waits until ctx ends at most. One that is silent costs its part.
func TakeSurvey(ctx context.Context, ops Operations, now time.Time) *Survey {
	s := &Survey{Console: howToReachConsole(&ops.Config().Fencepost, ops.ListenAddresses())}
	question := ask.Shards(ops, ops.Shards()...)
	var fleet *cluster.Description
	var fleetErr error
	var asked guard.Group
	asked.Go(func() { // beside the loops, so that neither uses up the other's time
		fleet, fleetErr = ask.Fleet(ctx, ops)
	})
	rows, err := ask.BriefLanes(ctx, ops)
	queued := queues(rows, err)
	s.Pools = Pools(rows)
	s.PoolsErr = err
	var full []*Crowd
	var blocked map[lane.PoolKey]*Crowd
	var suspended []bool
	if err == nil {
		// A loop that does not answer is not known to be suspended.
		suspended, _ = ask.Each(ctx, ops.System(), ops.Sessions(), func(r chan<- bool) any { return &frontend.DescribeSuspension{Reply: r} })
		full = crowds(ctx, ops, s.Pools)
		blocked = blockedClients(ctx, ops, s.Pools)
	}
	asked.Wait()
	s.Fleet = fleetTable(fleet, ops.Config().Fleet).byName()

	var found findings
	found.checkProcess(ops.Draining(), slices.Contains(suspended, true), err, fleetErr)
	found.checkFleet(fleet, now)
	for _, d := range question.Answers(ctx) {
		found.checkShard(d, ops.Readiness(), now)
		found.checkPools(d.Name, s.Pools, full, blocked)
		found.blameSlowPrimary(d)
		q := queued[d.Name]
		s.Shards = append(s.Shards, SurveyedShard{d, shardsTable(queued, d).byName()[0], replicationTable(d).byName(),
			explain(d, ops.Config(), queued, now), q.waiting, q.oldest})
	}
	found.checkErrors(ops.SentErrors(), s.Shards, now)
	found.tellWritesIfCutOff(s.Shards)
	found.sort()
	s.Findings = found
	slices.SortStableFunc(s.Shards, func(a, b SurveyedShard) int { return found.rank(a.Name) - found.rank(b.Name) })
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

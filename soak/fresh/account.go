package fresh

import (
	"context"
	"fmt"

	"fencepost/soak/rig/pgcluster"
)

// Ran is what the servers say they have run.
type Ran struct {
	OnPrimary  int64 `json:"reads_on_primary"`
	OnStandbys int64 `json:"reads_on_standbys"`
	Questions  int64 `json:"questions_to_primary"` // all statements that are not the clients': the barrier's, the monitors', the fences
}

func (r *Ran) add(more Ran) {
	r.OnPrimary, r.OnStandbys, r.Questions = r.OnPrimary+more.OnPrimary, r.OnStandbys+more.OnStandbys, r.Questions+more.Questions
}

// share is the percentage of the reads that ran on standbys.
func (r Ran) share() float64 {
	return 100 * float64(r.OnStandbys) / float64(max(1, r.OnPrimary+r.OnStandbys))
}

// account reads pg_stat_statements. A read cannot tell where it ran: a function that did would keep it on the primary.
type account struct {
	cluster *pgcluster.Cluster
	ran     Ran
}

// accountSQL starts the count anew behind its reading. The few statements that end between the two are missed.
const accountSQL = `SELECT *, pg_stat_statements_reset() IS NULL FROM (SELECT pg_is_in_recovery(),
	coalesce(sum(calls) FILTER (WHERE query LIKE '%FROM counters%'), 0)::bigint,
	coalesce(sum(calls) FILTER (WHERE query NOT LIKE '%counters%'), 0)::bigint
	FROM pg_stat_statements WHERE userid <> current_user::text::regrole) counted`

// collect adds what the servers have run since the last time. It is due before a server stops or changes its role.
func (a *account) collect(ctx context.Context) error {
	for _, n := range a.cluster.Nodes {
		if !n.Running() || n.Frozen() {
			continue
		}
		var standby bool
		var reads, others int64
		if err := n.QueryRow(ctx, accountSQL, &standby, &reads, &others, nil); err != nil {
			return fmt.Errorf("ask what the server has run: %w", err)
		}
		if standby {
			a.ran.add(Ran{OnStandbys: reads})
		} else {
			a.ran.add(Ran{OnPrimary: reads, Questions: others})
		}
	}
	return nil
}

// take returns what has run since the last take.
func (a *account) take(ctx context.Context) (Ran, error) {
	err := a.collect(ctx)
	ran := a.ran
	a.ran = Ran{}
	return ran, err
}

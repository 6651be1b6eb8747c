package arm

import (
	"context"

	"fencepost/soak/rig/product"
)

func (r *Running) startResolve(ctx context.Context, s *Setup) error {
	return r.launchResolving(ctx, s, s.Programs.Fencepost)
}

func (r *Running) startStatusControl(ctx context.Context, s *Setup) error {
	return r.launchResolving(ctx, s, s.Programs.Control, "-without", "wal-position", "-c")
}

func (r *Running) launchResolving(ctx context.Context, s *Setup, binary string, args ...string) error {
	return r.launchFencepost(ctx, s, binary, product.Section{"shard": "main", "resolve_commits": true}, args...)
}

// Commits counts the unanswered commits by what Fencepost has found out about them.
type Commits struct {
	Found    int `json:"found"`
	NotFound int `json:"not_found"`
	Unknown  int `json:"unknown"`
}

// Plus returns the sum of two counts.
func (c Commits) Plus(other Commits) Commits {
	return Commits{c.Found + other.Found, c.NotFound + other.NotFound, c.Unknown + other.Unknown}
}

// Since returns what was counted after an earlier reading.
func (c Commits) Since(before Commits) Commits {
	return Commits{c.Found - before.Found, c.NotFound - before.NotFound, c.Unknown - before.Unknown}
}

// Commits reads the counts since the arm's start from its metrics. They are zero for an arm without resolve_commits.
func (r *Running) Commits(ctx context.Context) (Commits, error) {
	if !Resolves(r.Name) {
		return Commits{}, nil
	}
	metrics, err := r.fencepost.Metrics(ctx)
	count := func(outcome string) int {
		return int(metrics.Sum("fencepost_commits_resolved_total", `outcome="`+outcome+`"`))
	}
	return Commits{Found: count("committed"), NotFound: count("not_committed"), Unknown: count("unknown")}, err
}

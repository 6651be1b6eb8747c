package fresh

import (
	"context"
	"errors"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
)

// synchronous makes commits wait for the first standby, at a level of synchronous_commit, and adds another hindrance. The second
// standby stays asynchronous. After a promotion commits wait for any standby.
func synchronous(level string, also hindrance) hindrance {
	return func(ctx context.Context, l *lab) (_ func() error, err error) {
		defer try.Catch(&err)
		for _, n := range l.cluster.Standbys() {
			try.To(nameStandbys(n, "*", level))
		}
		try.To(nameStandbys(l.cluster.Primary(), `"`+l.cluster.Standbys()[0].Name+`"`, level))
		undoOther := try.Get(also(ctx, l))
		return func() error {
			err := undoOther()
			for _, n := range l.cluster.Nodes {
				err = errors.Join(err, nameStandbys(n, "", "on"))
			}
			return err
		}, nil
	}
}

func nameStandbys(n *pgcluster.Node, names, level string) error {
	return n.Configure(map[string]string{"synchronous_standby_names": names, "synchronous_commit": level})
}

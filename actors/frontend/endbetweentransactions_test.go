package frontend

import (
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/frontend/shared"
)

// The Syncs with which psycopg leaves a pipeline still belong to the transaction that a drain has waited for.
func TestDrainLetsAPipelineEnd(t *testing.T) {
	for _, mode := range []shared.PoolMode{shared.SessionMode, shared.TransactionMode} {
		play(t, "pipeline", 1, mode, func(l *lost) {
			l.begin()
			l.system.Root.Send(l.parents[0], &Drain{})
			l.nothing()
			l.write(&pgproto3.Parse{Query: "COMMIT"}, &pgproto3.Bind{}, &pgproto3.Describe{ObjectType: 'P'}, &pgproto3.Execute{})
			for i := range 3 {
				l.write(&pgproto3.Sync{})
				if a := l.c.read(1); a.fatal != nil || l.c.over {
					l.problem("Sync %d ends the session: %v", i, a.fatal)
				}
			}
			l.write(query("BEGIN"))
			if a := l.c.read(1); a.fatal == nil || a.fatal.Code != "57P01" {
				l.problem("the next request gets %+v", a)
			}
		})
	}
}

package querystats

import (
	"hash/maphash"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
)

// A client that waits must have the same subject as one that runs the same transaction, or a congested pool would take it for a new kind.
func TestWaitersAndHoldersHaveTheSameSubject(t *testing.T) {
	query := func(sql string) []byte { return wire.AppendQuery(nil, sql) }
	batch := func(texts ...string) (out []byte) {
		for _, sql := range texts {
			for _, m := range []pgproto3.FrontendMessage{&pgproto3.Parse{Query: sql}, &pgproto3.Bind{}, &pgproto3.Execute{}} {
				out, _ = m.Encode(out)
			}
		}
		out, _ = (&pgproto3.Sync{}).Encode(out)
		return out
	}
	want := UnsentFirstStatementShapeID(query("UPDATE t SET n = 1 WHERE id IN (1)"), nil)
	if other := UnsentFirstStatementShapeID(query("UPDATE u SET n = 1 WHERE id IN (1)"), nil); want == 0 || want == other {
		t.Fatalf("two statements have the subjects %d and %d", want, other)
	}
	long := "UPDATE t SET n = 1 WHERE id IN (1" + strings.Repeat(", 2", 5000) + ")"
	for name, c := range map[string]struct {
		sent []byte
		want uint64
	}{
		"other constants": {query("update t set n = 7 where id in (8, 9) /* trace 1 */"), want},
		"a long text":     {query(long), want},
		"one Query":       {query("BEGIN; SET LOCAL a.b = 1; UPDATE t SET n = 1 WHERE id IN (1); SELECT 1"), want},
		"a batch":         {batch("BEGIN", "UPDATE t SET n = $1 WHERE id IN ($2)", "SELECT 1"), want},
		"only BEGIN":      {query("BEGIN ISOLATION LEVEL SERIALIZABLE"), 0},
		"no statement":    {query(";"), 0},
	} {
		var holder LeaseTracker
		holder.BeginLease(0, 0)
		holder.BeginRequest(&ShapeTable{Seed: maphash.MakeSeed()}, 0)
		for m := range wire.Messages(c.sent) {
			holder.RecordSentFragment(&wire.Fragment{Type: m.Type, First: true, Last: true, Len: len(m.Body), Body: m.Body}, nil)
		}
		running, _ := holder.TxnFirstStatementShapeID()
		if waiting := UnsentFirstStatementShapeID(c.sent, nil); waiting != c.want || running != c.want {
			t.Errorf("%s: %d while it waits, %d while it runs; want %d", name, waiting, running, c.want)
		}
	}
}

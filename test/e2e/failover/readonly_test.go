package failover

import (
	"testing"
	"time"

	. "fencepost/test/e2e"
)

// A primary that is read-only by its own settings takes no writes and is not the primary while any client would wait for one.
// A new one that is kept read-only for a while, as some cluster managers do, gets the writes when that is over, and not one before.
func TestReadOnlyBySettings(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Sections: "[databases.session]\nquery_wait_timeout = '1h'"}) // so that waiting is not given up
	old, next := g.Nodes[0], g.Nodes[1]
	g.Writes(old)
	idle := MustLogin(t, g.Session())
	idle.Where(true)
	Must(t, old.Configure(map[string]string{"default_transaction_read_only": "on"}))
	g.Elects(nil, "unhealthy")
	g.Notes(old.Addr(), "role=read-only")
	ends(g, "idle, in session mode", idle, "", "57P01", "No transaction was open")
	withShortWait(g, func() { g.NoPrimary(old.Addr() + ": it is read-only by its own settings") })
	Must(t, old.Configure(map[string]string{"default_transaction_read_only": "off"}))
	g.Elects(old, "healthy")

	w := g.StartWriters("transaction", 2)
	Must(t, next.Configure(map[string]string{"default_transaction_read_only": "on"}))
	Must(t, old.Kill())
	g.Promote(next)
	g.Notes(next.Addr(), "role=read-only", "timeline=2")
	g.Elects(nil, "unhealthy failover")
	withShortWait(g, func() { g.NoPrimary(next.Addr() + ": it is read-only by its own settings") })
	since := time.Now()
	Must(t, next.Configure(map[string]string{"default_transaction_read_only": "off"}))
	w.All("promoted read-only", since, next)
	w.Verdict(lossCodes + " 57P03")
}

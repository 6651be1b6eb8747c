package pooling

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// heapKiB is what the process holds after a garbage collection.
func heapKiB(t *testing.T, p *Pooler) int {
	t.Helper()
	profile, err := p.Get(t.Context(), "/debug/pprof/heap?gc=1&debug=1")
	Must(t, err)
	_, rest, _ := strings.Cut(profile, "\n# HeapAlloc = ")
	digits, _, _ := strings.Cut(rest, "\n")
	bytes, err := strconv.Atoi(digits)
	Must(t, err)
	return bytes >> 10
}

// holdsAtMost checks that the heap comes back to within maxKiB of its size before the load.
func holdsAtMost(t *testing.T, l *Lab, maxKiB int, load func()) {
	t.Helper()
	warm := MustLogin(t, l.Transaction())
	warm.Asks(t, "SELECT 1", "1")
	before := heapKiB(t, l.Pooler)
	load()
	grown := 0
	defer func() { t.Logf("the heap has grown by %d KiB", grown) }()
	Await(t, "the memory is released", func() bool {
		grown = heapKiB(t, l.Pooler) - before
		return grown <= maxKiB
	})
}

func filler(i, bytes int) string { return strconv.Itoa(i) + strings.Repeat("x", bytes) }

func TestMemoryOfLargeSettingsIsReleased(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	holdsAtMost(t, l, 1536, func() {
		var clients []*Raw
		for i := range 60 {
			c := MustLogin(t, l.Transaction())
			_, err := c.Query("SET app.large = '" + filler(i, 60_000) + "'")
			Must(t, err)
			clients = append(clients, c)
		}
		for i, c := range clients {
			c.Asks(t, "SELECT rtrim(current_setting('app.large'), 'x')", strconv.Itoa(i))
			c.Socket.Close()
		}
	})
}

func TestMemoryOfLargeStartupPacketsIsBounded(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	holdsAtMost(t, l, 3072, func() {
		for i := range 250 {
			MustLogin(t, l.Transaction(), "app.large", filler(i, 9000)).Socket.Close()
		}
	})
}

// Clients that hold server connections at the same time leave as many spare leases, each with a copy of its last request.
func TestMemoryOfSpareLeasesIsReleased(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 12", "failover_max_request = 262144")
	holdsAtMost(t, l, 1024, func() {
		var clients []*Raw
		for i := range 12 {
			c := MustLogin(t, l.Transaction())
			_, err := c.Query("BEGIN")
			Must(t, err)
			c.Asks(t, "SELECT 1 -- "+filler(i, 200_000), "1")
			clients = append(clients, c)
		}
		for _, c := range clients {
			_, err := c.Query("COMMIT")
			Must(t, err)
			c.Socket.Close()
		}
	})
}

// The counts of a query name its applications, and must not keep the other parameters of these clients.
func TestMemoryOfQueryCountsHasNoParameters(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", `track_extra_parameters = ["search_path"]`)
	holdsAtMost(t, l, 2560, func() {
		for i := range 600 {
			c := MustLogin(t, l.Transaction(), "application_name", "app")
			_, err := c.Query("SET search_path = " + strings.Repeat(strings.Repeat("s", 60)+", ", 120) + "s" + strconv.Itoa(i))
			Must(t, err)
			c.Asks(t, fmt.Sprintf("SELECT 1 AS column_%d_", i), "1")
			c.Socket.Close()
		}
	})
}

func TestMemoryOfALargeTLSWriteIsReleased(t *testing.T) {
	t.Parallel()
	ca := testcert.New(t)
	g := StartGroup(t, Front{Lines: []string{`server_tls_sslmode = "require"`}})
	OfferTLS(t, g.Node, ca, ca.Issue("localhost", nil))
	g.Pooler = StartPooler(t, g.Settings)
	l := g.Lab
	holdsAtMost(t, l, 2048, func() {
		c := MustLogin(t, l.Transaction())
		_, err := c.Exchange(1, &pgproto3.Parse{Name: "long", Query: "SELECT 1 -- " + filler(0, 6<<20)}, &pgproto3.Sync{})
		Must(t, err)
		l.Command("RECONNECT") // The next connection gets the statement in one write.
		_, err = c.Exchange(1, &pgproto3.Bind{PreparedStatement: "long"}, &pgproto3.Execute{}, &pgproto3.Sync{})
		Must(t, err)
		c.Socket.Close()
		l.Command("RECONNECT")
	})
}

func TestWaitingClientsLeaveTheirRequestsInTheKernel(t *testing.T) {
	t.Parallel()
	const waiters, requestBytes = 250, 200_000
	l := NewLab(t, "18", "default_pool_size = 1", "max_client_conn = 300")
	holder := MustLogin(t, l.Transaction())
	var clients []*Raw
	for range waiters {
		clients = append(clients, MustLogin(t, l.Transaction()))
	}
	_, err := holder.Query("BEGIN")
	Must(t, err)
	before := heapKiB(t, l.Pooler)
	var asking sync.WaitGroup
	for i, c := range clients {
		asking.Go(func() { c.Asks(t, "SELECT rtrim('"+filler(i, requestBytes)+"', 'x')", strconv.Itoa(i)) })
	}
	l.Waiting(waiters)
	if grown := heapKiB(t, l.Pooler) - before; grown > 12<<10 {
		t.Errorf("%d clients that wait take %d KiB", waiters, grown)
	}
	_, err = holder.Query("COMMIT")
	Must(t, err)
	asking.Wait()
}

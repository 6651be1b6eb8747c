package fleets

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

func report(b *testing.B, what string, times []time.Duration) {
	slices.Sort(times)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(times[len(times)/2].Milliseconds()), what+"-median-ms")
	b.ReportMetric(float64(slices.Max(times).Milliseconds()), what+"-max-ms")
}

// BenchmarkFleetLimitMoves measures how long the only busy member of three waits for 80 % of the limit, when the load has just left another.
func BenchmarkFleetLimitMoves(b *testing.B) {
	l := startLimited(b, 3, serverLimit)
	server := l.count(l.Primary())
	clients := l.load(l.Members[0], crowd)
	first := server.gives(mostOfLimit, l.Members[0])
	var moves []time.Duration
	for b.Loop() {
		l.endWithoutErrors(clients)
		next := l.Members[(len(moves)+1)%3]
		clients = l.load(next, crowd)
		moves = append(moves, server.gives(mostOfLimit, next))
	}
	server.stayedWithin(serverLimit, "the load moves")
	b.ReportMetric(float64(first.Milliseconds()), "from-idle-ms")
	report(b, "move", moves)
}

// BenchmarkFleetLimitFailover measures the pause of the first and the last client of the only busy member. Failovers with and without
// the limit take turns, so that other load on the machine affects both alike.
func BenchmarkFleetLimitFailover(b *testing.B) {
	l := startLimited(b, 3, 0)
	first, last := map[int][]time.Duration{}, map[int][]time.Duration{}
	for b.Loop() {
		for _, limit := range []int{0, serverLimit, serverLimit, 0} {
			l.reload(limit)
			pauses := l.failOver()
			first[limit] = append(first[limit], slices.Min(pauses))
			last[limit] = append(last[limit], slices.Max(pauses))
		}
	}
	for limit := range first {
		report(b, fmt.Sprintf("limit%d-first", limit), first[limit])
		report(b, fmt.Sprintf("limit%d-last", limit), last[limit])
	}
}

// failOver returns for each client the time from the crash of the primary to its first write on the new one.
func (l limited) failOver() (pauses []time.Duration) {
	ctx := l.t.Context()
	old := l.Primary()
	next := l.Servers[1-slices.Index(l.Servers, old)]
	clients := l.Write("transaction", mostOfLimit, l.Members[0].Addr)
	defer clients.End()
	Must(l.t, clients.Await(ctx, old.Port, time.Now().Add(time.Second)))
	crashed := time.Now()
	Must(l.t, old.Stop(ctx, pgcluster.Immediate))
	Must(l.t, next.Promote(ctx))
	Must(l.t, clients.Await(ctx, next.Port, crashed))

	hasWritten := map[string]bool{}
	for _, a := range clients.Acks() {
		if a.Port == next.Port && !hasWritten[a.Who] {
			hasWritten[a.Who] = true
			pauses = append(pauses, a.At.Sub(crashed))
		}
	}
	Must(l.t, l.Mend(ctx))
	return pauses
}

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

// BenchmarkFleetLimitFailover measures the time from the crash of the primary until the first client, and every client, of the only busy
// member has written again.
func BenchmarkFleetLimitFailover(b *testing.B) {
	for _, limit := range []int{0, serverLimit} {
		b.Run(fmt.Sprint("limit=", limit), func(b *testing.B) {
			ctx := b.Context()
			l := startLimited(b, 3, limit)
			old, next := l.Servers[0], l.Servers[1]
			var untilFirst, untilAll []time.Duration
			for b.Loop() {
				clients := l.Write("transaction", mostOfLimit, l.Members[0].Addr)
				b.Cleanup(clients.End)
				Must(b, clients.Await(ctx, old.Port, time.Now().Add(time.Second)))
				crashed := time.Now()
				Must(b, old.Stop(ctx, pgcluster.Immediate))
				Must(b, next.Promote(ctx))
				Must(b, clients.Await(ctx, next.Port, crashed))
				clients.End()

				var pauses []time.Duration
				hasWritten := map[string]bool{}
				for _, a := range clients.Acks() {
					if a.Port == next.Port && !hasWritten[a.Who] {
						hasWritten[a.Who] = true
						pauses = append(pauses, a.At.Sub(crashed))
					}
				}
				untilFirst = append(untilFirst, slices.Min(pauses))
				untilAll = append(untilAll, slices.Max(pauses))
				Must(b, l.Mend(ctx))
				old, next = next, old
			}
			report(b, "first", untilFirst)
			report(b, "all", untilAll)
		})
	}
}

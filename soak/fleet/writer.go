package fleet

import (
	"context"
	"fmt"
	"strings"
	"time"

	"fencepost/soak/writer"
)

// fullPace is the time from one transaction of a client to its next, unless Config.Pace says otherwise.
const fullPace = 2 * time.Millisecond

// clientLimit bounds a client's statement, and its login: longer than anything here lasts but a partition.
const clientLimit = 2 * time.Minute

// Write starts n clients of a member's database, which write until End.
func (l *Lab) Write(database string, n int, addr string) *writer.Group {
	return startWriters(database, n, l.config.Pace, addr)
}

func startWriters(database string, n int, pace time.Duration, addrs ...string) *writer.Group {
	group := new(writer.Group)
	for i := range n {
		group.Start(writer.Client{
			Name:        fmt.Sprintf("%s %s %d %d", database, addrs[0], i, time.Now().UnixNano()),
			Connect:     writer.To(url(database, addrs...)),
			Transaction: writer.Insert,
			Pause:       writer.Every(pace),
			Limit:       clientLimit,
		})
	}
	return group
}

// inSessionMode reports whether a write is that of a client of the database "session".
func inSessionMode(a writer.Ack) bool { return strings.HasPrefix(a.Who, "session ") }

// Everywhere are writers at every member.
type Everywhere []*writer.Group

// WriteAll starts n clients of every member, in transaction mode.
func (l *Lab) WriteAll(n int) (all Everywhere) {
	for _, m := range l.Members {
		all = append(all, l.Write("transaction", n, m.Addr))
	}
	return all
}

// writeAtFullPace is WriteAll for a switchover or a restart, which has to meet transactions in every phase. Clients that roam
// know all members.
func (l *Lab) writeAtFullPace(n int, roam bool) (all Everywhere) {
	for i, m := range l.Members {
		addrs := []string{m.Addr}
		for k := 1; roam && k < len(l.Members); k++ {
			addrs = append(addrs, l.Members[(i+k)%len(l.Members)].Addr)
		}
		all = append(all, startWriters("transaction", n, fullPace, addrs...))
	}
	return all
}

// End ends them all.
func (e Everywhere) End() {
	for _, w := range e {
		w.End()
	}
}

// Await waits until each client has had a write acknowledged by the server with the given port, in a transaction begun after since.
func (e Everywhere) Await(ctx context.Context, port int, since time.Time) error {
	for _, w := range e {
		if err := w.Await(ctx, port, since); err != nil {
			return err
		}
	}
	return nil
}

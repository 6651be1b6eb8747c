package matrix

import (
	"fmt"
	"io"
	"slices"

	"fencepost/soak/matrix/arm"
	"fencepost/soak/matrix/world"
	"fencepost/soak/rig/figures"
)

// column is one of the table's.
type column struct {
	head  string
	value func(*summary) string
}

func whole(f func(*summary) int) func(*summary) string {
	return func(s *summary) string { return fmt.Sprint(f(s)) }
}

// spread is a percentile of what each client has, of those that were served again.
func spread(of func(*summary) []float64, p float64) func(*summary) string {
	return func(s *summary) string {
		values := of(s)
		switch {
		case s.measured == 0:
			return "-"
		case s.Never > 0 && p == 100, len(values) == 0:
			return "never"
		}
		return fmt.Sprintf("%.0f", figures.Quantile(values, p/100))
	}
}

func unavailable(s *summary) []float64 { return s.Unavailable }
func waited(s *summary) []float64      { return s.Waited }

var columns = []column{
	{"runs", whole(func(s *summary) int { return s.cells })},
	{"writes", whole(func(s *summary) int { return s.Writes })},
	{"wrong", whole(func(s *summary) int { return s.WrongBinds })},
	{"(obs.)", whole(func(s *summary) int { return s.ObserverOnly })},
	{"25006", whole(func(s *summary) int { return s.ReadOnlyErrors })},
	{"in logs", whole(func(s *summary) int { return s.LogErrors })},
	{"wedged", whole(func(s *summary) int { return s.Wedged })},
	{"astray", whole(func(s *summary) int { return s.Unbound })},
	{"errors", whole(func(s *summary) int { return figures.Total(s.Errors) })},
	{"safe", whole((*summary).safeErrors)},
	{"unknown", whole(func(s *summary) int { return s.Unknown })},
	{"autocommit", whole(func(s *summary) int { return s.AutocommitErrors })},
	{"unread", whole(func(s *summary) int { return s.FailedReads })},
	{"dropped", whole(func(s *summary) int { return s.Dropped })},
	{"connects", whole(func(s *summary) int { return s.FailedConnects })},
	{"p50 ms", spread(unavailable, 50)},
	{"p99", spread(unavailable, 99)},
	{"max", spread(unavailable, 100)},
	{"waited", spread(waited, 50)},
	{"p99", spread(waited, 99)},
	{"max", spread(waited, 100)},
	{"no writer", func(s *summary) string { return fmt.Sprintf("%.0f", s.NoWriter/float64(s.cells)) }},
	{"lost", whole(func(s *summary) int { return s.Lost })},
	{"lost late", whole(func(s *summary) int { return s.LostLate })},
	{"denied", whole(func(s *summary) int { return s.WronglyDenied })},
	{"twice", whole(func(s *summary) int { return s.Doubled })},
	{"unasked", whole(func(s *summary) int { return s.Unasked })},
	{"no sync", whole(func(s *summary) int { return s.SyncCancelled })},
	{"old acks", whole(func(s *summary) int { return s.OldAcks })},
	{"polls/s", func(s *summary) string { return fmt.Sprintf("%.0f", s.rate) }},
}

// Table writes what there is for people, and what is wrong with it.
func (r *Report) Table(w io.Writer, o *Options) {
	set := r.Settings
	sync := "asynchronous"
	if set.Synchronous {
		sync = "synchronous"
	}
	fmt.Fprintf(w, "\nPostgreSQL %s, %s replication, %d clients, %s pooling, pool %d\n", set.PostgreSQL, sync, set.Clients, set.Mode, set.Pool)
	if set.InFlight {
		fmt.Fprintln(w, "many commits in flight, half of the clients in autocommit")
	}
	if set.TLS {
		fmt.Fprintln(w, "TLS on both sides, auth_query, SCRAM pass-through")
	}
	for _, name := range o.Arms {
		if r.sum(name).cells == 0 {
			continue
		}
		fmt.Fprintf(w, "\n%s (%s)\n", name, r.Versions[name])
		t := newEventTable()
		for _, e := range o.Events {
			if s := r.sum(name, e); s.cells > 0 {
				t.Rows = append(t.Rows, s.row(e))
			}
		}
		s := r.sum(name)
		t.Rows = append(t.Rows, s.row("all"))
		fmt.Fprint(w, t.Text(""))
		if arm.Resolves(name) {
			s.describeOutcomes(w)
		}
		r.details(w, s)
	}
	fmt.Fprintf(w, "\n%s", r.headline(o))
	r.aim(w, o)
	fmt.Fprintf(w, "\n%s\n", r.Problems(o).Verdict())
}

func newEventTable() figures.Table {
	t := figures.Table{Head: []string{"event"}, FirstNumber: 1}
	for _, c := range columns {
		t.Head = append(t.Head, c.head)
	}
	return t
}

func (s *summary) row(event string) []string {
	row := []string{event}
	for _, c := range columns {
		row = append(row, c.value(s))
	}
	return row
}

// describeOutcomes is for an arm with resolve_commits.
func (s *summary) describeOutcomes(w io.Writer) {
	fmt.Fprintf(w, "  %s\n", describeCommits(s.commits))
	for _, reason := range figures.Ranked(s.Reasons) {
		fmt.Fprintf(w, "  %6d  unknown: %s\n", s.Reasons[reason], reason)
	}
	fmt.Fprintf(w, "  health checks answered %d, told that they may have committed %d\n", s.Checks, s.UnknownChecks)
}

// details are the causes of wrong binds and the errors with their texts.
func (r *Report) details(w io.Writer, s *summary) {
	if len(s.WrongCauses) > 0 {
		fmt.Fprintf(w, "  wrong binds: %s\n", counts(s.WrongCauses))
	}
	if s.WrongReads > 0 {
		fmt.Fprintf(w, "  reads on such servers: %d\n", s.WrongReads)
	}
	if s.Never > 0 {
		fmt.Fprintf(w, "  clients that the new primary never served: %d\n", s.Never)
	}
	if s.SyncCancelledLost > 0 {
		fmt.Fprintf(w, "  lost of those that no standby had confirmed: %d\n", s.SyncCancelledLost)
	}
	fmt.Fprintf(w, "  longest acknowledged transaction: %s\n", ms(s.Longest))
	for _, code := range figures.Ranked(s.Errors) {
		fmt.Fprintf(w, "  %6d  %-10s %.150s\n", s.Errors[code], code, s.Samples[code])
	}
}

// aim compares Fencepost's unavailability with what it is meant to be. It is no problem if a busy machine is slower.
func (r *Report) aim(w io.Writer, o *Options) {
	s := r.sum(arm.Fencepost, world.KindCrash, world.KindSwitchover)
	if len(s.Unavailable) == 0 || !slices.Contains(o.Arms, arm.Fencepost) {
		return
	}
	of := func(values []float64) string {
		return fmt.Sprintf("%s (median; p99 %s, most %s)", ms(figures.Quantile(values, 0.5)), ms(figures.Quantile(values, 0.99)), ms(figures.Quantile(values, 1)))
	}
	fmt.Fprintf(w, "\nFencepost after crash and switchover: clients are served %s after the new primary takes writes, for which they waited %s; the aim is 50 ms, and 250 ms at most\n",
		of(s.Unavailable), of(s.Waited))
}

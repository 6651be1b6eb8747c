package matrix

import (
	"cmp"
	"fmt"
	"slices"

	"fencepost/soak/matrix/arm"
	"fencepost/soak/matrix/verdict"
	"fencepost/soak/matrix/world"
	"fencepost/soak/rig/figures"
)

// summary is several cells added up.
type summary struct {
	cells int
	verdict.Result
	rate     float64 // the least
	measured int     // cells with a new primary
	commits  arm.Commits
}

// safeErrors counts the errors after which a client can repeat its transaction.
func (s *summary) safeErrors() int { return figures.Total(s.Errors) - s.Unknown }

func (s *summary) add(c *Cell) {
	r := c.Result
	s.cells++
	if s.rate == 0 || c.Rate < s.rate {
		s.rate = c.Rate
	}
	for _, f := range []struct {
		to   *int
		from int
	}{
		{&s.Attempts, r.Attempts}, {&s.Writes, r.Writes}, {&s.Reads, r.Reads}, {&s.Checks, r.Checks}, {&s.WrongBinds, r.WrongBinds}, {&s.ObserverOnly, r.ObserverOnly},
		{&s.WrongReads, r.WrongReads}, {&s.ReadOnlyErrors, r.ReadOnlyErrors}, {&s.LogErrors, r.LogErrors}, {&s.Wedged, r.Wedged}, {&s.Unbound, r.Unbound},
		{&s.FailedReads, r.FailedReads}, {&s.Dropped, r.Dropped},
		{&s.Opened, r.Opened}, {&s.FailedConnects, r.FailedConnects}, {&s.Never, r.Never}, {&s.Lost, r.Lost}, {&s.Doubled, r.Doubled},
		{&s.Unasked, r.Unasked}, {&s.SyncCancelled, r.SyncCancelled}, {&s.SyncCancelledLost, r.SyncCancelledLost}, {&s.OldAcks, r.OldAcks},
	} {
		*f.to += f.from
	}
	s.Unavailable = append(s.Unavailable, r.Unavailable...)
	s.Waited = append(s.Waited, r.Waited...)
	s.Answers.Add(r.Answers)
	s.commits = s.commits.Plus(c.Commits)
	s.NoWriter += r.NoWriter
	s.Longest = max(s.Longest, r.Longest)
	if r.HasNew {
		s.measured++
	}
	if s.Errors == nil {
		s.Errors, s.Samples, s.WrongCauses = map[string]int{}, map[string]string{}, map[string]int{}
		s.Reasons = map[string]int{}
	}
	for reason, n := range r.Reasons {
		s.Reasons[reason] += n
	}
	for code, n := range r.Errors {
		s.Errors[code] += n
		s.Samples[code] = cmp.Or(s.Samples[code], r.Samples[code])
	}
	for cause, n := range r.WrongCauses {
		s.WrongCauses[cause] += n
	}
}

// sum adds up the cells of an arm, of one event or of all for "".
func (r *Report) sum(name string, events ...string) *summary {
	s := new(summary)
	for _, c := range r.Cells {
		if c.Arm == name && c.Result != nil && (len(events) == 0 || slices.Contains(events, c.Event)) {
			s.add(c)
		}
	}
	return s
}

func ms(v float64) string {
	if v >= 10000 {
		return fmt.Sprintf("%.1f s", v/1000)
	}
	return fmt.Sprintf("%.0f ms", v)
}

// leastRate is how often a second the observer has to look for the matrix to say anything.
const leastRate = 40

// offences are what a cell of Fencepost's must not show.
func (c *Cell) offences(set settings) (all figures.Problems) {
	if c.Result == nil {
		return []string{"no result: " + c.Error}
	}
	r := c.Result
	none := func(n int, what string) { all.If(n > 0, "%d %s", n, what) }
	none(r.WrongBinds, "wrong binds ("+counts(r.WrongCauses)+")")
	none(r.ReadOnlyErrors, "errors 25006")
	none(r.Wedged, "clients wedged")
	none(r.Unbound, "clients not on the writer at the end")
	none(r.Never, "clients never served by the new primary")
	none(r.Doubled, "writes doubled")
	none(r.Unasked, "transactions committed without a COMMIT")
	none(r.WronglyDenied, "writes are there that were called not committed")
	if arm.Resolves(c.Arm) {
		all = append(all, c.offencesOfResolving(set)...)
	}
	if set.Synchronous || slices.Contains(partlyResolvable, c.Event) {
		none(r.Lost, "acknowledged writes lost")
	}
	if c.Event == world.KindSlow {
		none(figures.Total(r.Errors), "errors although the primary was only slow ("+counts(r.Errors)+")")
		none(c.Elections, "elections although the primary was only slow")
	}
	return all
}

// suspicious reports whether somebody will want to look into the cell.
func (c *Cell) suspicious(set settings) bool {
	return c.Error != "" || arm.IsProduct(c.Arm) && len(c.offences(set)) > 0
}

// harmless are the events in which no server that could be mistaken for the primary turns up: the control may pass them.
var harmless = []string{world.KindRestart, world.KindSlow}

// Problems are the reasons why the run has failed, none if it passed: Fencepost does what it must not, the control is not
// caught at it, the observer was too slow, or cells are missing.
func (r *Report) Problems(o *Options) (all figures.Problems) {
	controlled := false
	for _, e := range o.Events {
		for _, a := range o.Arms {
			for n := 1; n <= o.repeats(a); n++ {
				all.If(!r.has(a, e, n), "%s, %s %d: %s", a, e, n, r.missing(a, e, n))
			}
			controlled = controlled || a == arm.Control && !slices.Contains(harmless, e)
		}
	}
	for _, c := range r.Cells {
		if c.Result == nil || !slices.Contains(o.Events, c.Event) || !slices.Contains(o.Arms, c.Arm) {
			continue
		}
		if arm.IsProduct(c.Arm) {
			for _, text := range c.offences(r.Settings) {
				all = append(all, fmt.Sprintf("%s, %s %d: %s", c.Arm, c.Event, c.Repeat, text))
			}
		}
		all.If(c.Rate < leastRate, "%s, %s %d: the observer polled only %.0f times a second: take fewer clients", c.Arm, c.Event, c.Repeat, c.Rate)
	}
	all.If(controlled && r.sum(arm.Control).WrongBinds == 0, "the control shows no wrong binds: the matrix sees nothing")
	return slices.Concat(all, r.excessErrors(o, arm.Smallest), r.excessErrors(o, arm.INI), r.unproved(o))
}

// excessErrors compares the errors of an arm with those of init's file. Chance decides how many clients have a request under way at a
// failover, so the difference may be half of the clients in each run. Clients that fail instead of waiting exceed that by far.
func (r *Report) excessErrors(o *Options, name string) (all figures.Problems) {
	for _, event := range o.Events {
		other, own := r.sum(name, event), r.sum(arm.Fencepost, event)
		if other.cells == 0 || own.cells == 0 {
			continue
		}
		withOther, withInit := figures.Total(other.Errors)/other.cells, figures.Total(own.Errors)/own.cells
		all.If(withOther > withInit+r.Settings.Clients/2, "%s, %s: %d errors in a run, and %s has %d", name, event, withOther, arm.Fencepost, withInit)
	}
	return all
}

func (r *Report) missing(name, event string, repeat int) string {
	for _, c := range r.Cells {
		if c.Arm == name && c.Event == event && c.Repeat == repeat && c.Error != "" {
			return "no result: " + c.Error
		}
	}
	return "not played"
}

// counts writes counts, the highest first.
func counts(m map[string]int) string { return figures.Ranking(m, "%s: %d") }

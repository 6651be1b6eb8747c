package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/actors/shard/story"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

// This file reports the errors that clients have got (docs/dev/decisions/0077-findings-and-lost-commits.md).

const (
	// errorLasts is how long after an error its cause is taken to persist.
	errorLasts = survey.ErrorLasts
	// leastRoutineErrors is how often a routine error must occur to be reported. One mistyped password can cause two.
	leastRoutineErrors = 3
)

// errorSeries is the errors of one kind on one shard, or of one kind before clients had a pool.
type errorSeries struct {
	entries []senterrors.Entry // the oldest first
	// current counts those of them whose cause is taken to persist.
	current int
	// pool is set if these errors are kept apart from those of other pools.
	pool lane.PoolKey
	// total also counts the errors that have no entry. isPartial is set if there may have been more.
	total     int
	isPartial bool
	// endedWithElection is set if the shard has got its primary after the last of them.
	endedWithElection bool
}

func findFailures(c *check) {
	for _, s := range c.groupErrors(c.Errors.Failures) {
		if s.current > 0 {
			c.addErrors(ClientsWait, s)
		} else {
			c.addErrors(Past, s)
		}
	}
}

func findRoutineErrors(c *check) {
	for _, s := range c.groupErrors(withoutPlannedEnds(c.Survey)) {
		if s.current > 0 && s.total >= leastRoutineErrors {
			c.addErrors(RepeatedErrors, s)
		}
	}
}

// lastElection is when the shard last got a primary, even if it has none now. Errors from before that must not come back as current
// with the next switchover or failover.
func lastElection(s *survey.Shard) time.Time {
	if s.Row != nil && s.Row.View.Elected != "" {
		return s.Row.View.Since
	}
	for _, change := range slices.Backward(s.Stories) {
		if !change.Elected.IsZero() {
			return change.Elected
		}
	}
	return time.Time{}
}

// endsWait reports whether an error is that of a cancel request, statement_timeout or lock_timeout.
func endsWait(e *senterrors.Entry) bool {
	return e.Shard != "" && (e.Code == pgerr.QueryCanceled || e.Code == pgerr.LockNotAvailable)
}

// likeness is equal for the errors of a series. Errors that may have a cause of their own are kept apart, so that it hides no others.
type likeness struct {
	shard, kind  string
	troubledPool lane.PoolKey
	inFailover   bool
}

// groupErrors returns the commonest series first.
func (c *check) groupErrors(entries []senterrors.Entry) []*errorSeries {
	elected := map[string]time.Time{}
	moves := map[string]*story.Story{}
	for _, s := range c.Shards {
		elected[s.Name] = lastElection(&s)
		moves[s.Name] = lastMove(s.Stories)
	}
	troubled := c.troubledPools()
	likenessOf := func(e *senterrors.Entry) likeness {
		key := likeness{shard: e.Shard, kind: e.Kind, inFailover: happenedIn(moves[e.Shard], e)}
		if pool := (lane.PoolKey{Database: e.Database, ServerUser: e.ServerUser}); troubled[pool] {
			key.troubledPool = pool
		}
		return key
	}
	byLikeness := map[likeness]*errorSeries{}
	var all []*errorSeries
	for i := range entries {
		e := &entries[i]
		key := likenessOf(e)
		s := byLikeness[key]
		if s == nil {
			s = &errorSeries{pool: key.troubledPool, isPartial: c.Errors.IsPartial}
			byLikeness[key] = s
			all = append(all, s)
		}
		s.entries = append(s.entries, *e)
		s.endedWithElection = e.At.Before(elected[e.Shard])
		if c.At.Sub(e.At) < errorLasts && !s.endedWithElection {
			s.current++
		}
	}
	for _, s := range all {
		s.count(c.Errors.Totals, likenessOf)
	}
	slices.SortStableFunc(all, func(a, b *errorSeries) int { return cmp.Or(b.current-a.current, b.total-a.total) })
	return all
}

// count adds up the totals of all pools whose errors belong to the series.
func (s *errorSeries) count(totals []senterrors.Total, likenessOf func(*senterrors.Entry) likeness) {
	like := s.entries[0]
	key := likenessOf(&like)
	for _, t := range totals {
		like.Database, like.ServerUser = t.Database, t.ServerUser
		if t.Shard == like.Shard && t.Kind == like.Kind && likenessOf(&like) == key {
			s.total += t.Count
		}
	}
	s.total = max(s.total, len(s.entries)) // The totals lack a fraction of the oldest second.
}

func (c *check) addErrors(urgency Urgency, s *errorSeries) {
	e := s.example()
	verb := "get an error"
	if urgency == Past {
		verb = "got an error in the last minute"
	}
	f := c.add(urgency, AboutPools, e.Shard, fmt.Sprintf("%s %s: %s", s.recipients(), verb, strings.TrimSuffix(e.Message, ".")))
	f.clients = s.current
	f.pools = []lane.PoolKey{s.pool}
	f.example = e
	f.errorMessage = e.Message
	f.key = "error " + e.Kind + e.Condition
	if e.MayQuoteData {
		f.key = "error " + e.Code
	}
	if e.Condition != "" {
		f.Headline += " (" + e.Condition + ")"
	}
	f.fact("%s", s.howOften(c.At))
	f.gist = s.howOften(c.At) + " It says: " + e.Message + "."
	if urgency == RepeatedErrors && endsWait(e) {
		f.gist = "Statements were cancelled or timed out. " + s.howOften(c.At)
	}
	f.tellOrigins(s, c.Survey)
	if e.FullText != "" {
		f.Statements = []string{"The whole error: " + e.FullText}
	}
	f.Steps = s.steps(e)
	f.explainClientLimits(c.ClientLimits)
	if refusesClient(e) {
		c.explainRefusal(f)
	}
	if e.Shard == "" {
		return
	}
	if urgency != Past && pgerr.MayBeFailedLogin(e.Code) {
		c.compareLogin(f, survey.Login{Shard: e.Shard, Database: e.Database, User: e.User}, e.Message)
	}
	c.adviseOnServerLimit(f, pgerr.LimitReached(e.Code, e.Message))
}

func (s *errorSeries) steps(e *senterrors.Entry) []string {
	const findClients = `To find the clients, search Fencepost's log for "error sent to client" (log_pooler_errors), or the application's log for the error.`
	switch disabled := pgerr.DisabledDatabase(e.Message); {
	case s.endedWithElection: // The hint was written for a shard without this primary, and may advise a promotion.
		return []string{"Fencepost has found the shard's primary since. Check that the application has recovered.", findClients}
	case disabled != "":
		return []string{"Find out who ran DISABLE, because maintenance may be under way. When it is over, run ENABLE " +
			shard.InCommand(disabled) + "; on this process's admin console.", findClients}
	case e.Remedy != "": // The facts name the clients, and Fencepost does not log a server's errors.
		return slices.Compact([]string{e.Remedy, cmp.Or(e.Advice, e.Remedy)})
	case e.Advice != "":
		return []string{e.Advice, findClients}
	}
	return []string{findClients}
}

// explainRefusal says why this member may refuse a login that is right.
func (c *check) explainRefusal(f *Finding) {
	if len(c.others) > 0 && !slices.ContainsFunc(c.others, func(m member) bool { return m.has(f) }) {
		f.noteSoleRefusal()
	}
	if len(c.RefusedFiles) > 0 { // That can be a coincidence, so it does not hide the refusals.
		step := "A reload was refused, so a new user or password is not in force. " + strings.Join(stepsAfterRefusal(c.RefusedFiles), " ")
		f.Steps = slices.Insert(f.Steps, 0, step)
	}
}

// refusesClient reports whether Fencepost itself has refused a login.
func refusesClient(e *senterrors.Entry) bool {
	return e.Shard == "" && (e.Code == pgerr.InvalidPassword || e.Code == pgerr.InvalidAuthorization)
}

func (s *errorSeries) countByRecipient() map[senterrors.Recipient]int {
	counts := map[senterrors.Recipient]int{}
	for i := range s.entries {
		counts[s.entries[i].Recipient]++
	}
	return counts
}

// example is the latest error of the user and database that have got the most.
func (s *errorSeries) example() *senterrors.Entry {
	counts := s.countByRecipient()
	most := slices.Max(slices.Collect(maps.Values(counts)))
	i := len(s.entries) - 1
	for counts[s.entries[i].Recipient] < most {
		i--
	}
	return &s.entries[i]
}

// recipients quotes the names, because a client that has not logged in can make them up.
func (s *errorSeries) recipients() string {
	e := s.example()
	if e.User == "" {
		return "New connections"
	}
	text := fmt.Sprintf("Clients of database %.63q (user %.63q)", e.Database, e.User)
	if len(s.countByRecipient()) > 1 {
		text += " and others"
	}
	return text
}

func (s *errorSeries) howOften(now time.Time) string {
	last := &s.entries[len(s.entries)-1]
	times := prose.Count(s.total, "time")
	if s.isPartial {
		times = "at least " + times
	}
	return fmt.Sprintf("This process has sent an error with SQLSTATE %s %s in the last minute, most recently %s ago.",
		last.Code, times, prose.Duration(max(now.Sub(last.At), time.Millisecond)))
}

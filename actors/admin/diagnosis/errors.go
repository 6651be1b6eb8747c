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
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

// This file reports the errors that clients have got (docs/dev/decisions/0077-findings-and-lost-commits.md).

const (
	// errorLasts is how long after an error its cause is taken to persist.
	errorLasts = survey.ErrorLasts
	// leastRoutineErrors is how often a routine error must occur to be reported. One mistyped password can cause two.
	leastRoutineErrors = 3
	// maxErrorKinds bounds the kinds of failures that are reported, and those of routine errors.
	maxErrorKinds = 5
)

// errorSeries is the errors of one kind on one shard, or of one kind before clients had a pool.
type errorSeries struct {
	entries []senterrors.Entry // the oldest first
	// current counts those of them whose cause is taken to persist.
	current int
	// cause is the finding that says why these clients waited in vain, if there is one.
	cause *Finding
	// total also counts the errors that have no entry. isPartial is set if there may have been more.
	total     int
	isPartial bool
	// endedWithElection is set if the shard has got its primary after the last of them.
	endedWithElection bool
}

// checkErrors adds a finding for each of the commonest errors. It runs after the checks of shards and pools.
func (all *findings) checkErrors(surveyed *survey.Survey) {
	recent := withoutPlannedEnds(surveyed)
	now := surveyed.At
	elected := map[string]time.Time{}
	for _, s := range surveyed.Shards {
		elected[s.Name] = lastElection(&s)
	}
	failures := groupErrors(recent.Failures, &recent, all.findCause, elected, now)
	for _, s := range failures[:min(len(failures), maxErrorKinds)] {
		switch {
		case s.cause != nil:
			s.cause.clients += s.current
			s.cause.fact("%s It says: %s.", s.howOften(now), s.example().Message)
		case s.current > 0:
			all.addErrors(ClientsWait, s, surveyed)
		default:
			all.addErrors(Past, s, surveyed)
		}
	}
	routine := groupErrors(recent.Routine, &recent, all.findEvent, elected, now)
	for _, s := range routine {
		if s.cause != nil && endsWait(s.example()) {
			s.cause.fact("Statements were cancelled or timed out. %s", s.howOften(now))
		}
	}
	routine = slices.DeleteFunc(routine, func(s *errorSeries) bool {
		return s.cause != nil || s.current == 0 || s.total < leastRoutineErrors
	})
	for _, s := range routine[:min(len(routine), maxErrorKinds)] {
		all.addErrors(RepeatedErrors, s, surveyed)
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

// findCause returns the finding that says why the recipient's shard or pool keeps its clients waiting, or that the process stops.
// It returns nil if there is none.
func (all *findings) findCause(e *senterrors.Entry) *Finding {
	pool := lane.PoolKey{Database: e.Database, ServerUser: e.ServerUser}
	for _, f := range *all {
		isOfItsShard := e.Shard != "" && f.Shard == e.Shard
		keepsWaiting := isOfItsShard && (f.stopsShard || f.queue == pool)
		sendsAway := f.Urgency == LostRoute && e.Message == pgerr.PrimaryElsewhere(f.Shard, "").Message
		if keepsWaiting || sendsAway {
			return f
		}
	}
	return all.findEvent(e)
}

// endsWait reports whether an error is that of a cancel request, statement_timeout or lock_timeout.
func endsWait(e *senterrors.Entry) bool {
	return e.Shard != "" && (e.Code == pgerr.QueryCanceled || e.Code == pgerr.LockNotAvailable)
}

// findEvent returns the finding about the shutdown, the long wait or the failover that has caused an error, or nil.
func (all *findings) findEvent(e *senterrors.Entry) *Finding {
	tellsOfShutdown := e.Message == pgerr.Shutdown().Message || e.Message == pgerr.ShutdownLogin().Message
	for _, f := range *all {
		hasWaited := endsWait(e) && f.slowPool == lane.PoolKey{Database: e.Database, ServerUser: e.ServerUser}
		if hasWaited || f.isShutdown && tellsOfShutdown {
			return f
		}
	}
	return all.findFailover(e)
}

// groupErrors returns the commonest series first. elected has the last election of each shard.
func groupErrors(entries []senterrors.Entry, recent *senterrors.Recent, findCause func(*senterrors.Entry) *Finding, elected map[string]time.Time, now time.Time) []*errorSeries {
	type likeness struct {
		shard, kind string
		cause       *Finding
	}
	byLikeness := map[likeness]*errorSeries{}
	var all []*errorSeries
	for i := range entries {
		e := &entries[i]
		key := likeness{e.Shard, e.Kind, findCause(e)}
		s := byLikeness[key]
		if s == nil {
			s = &errorSeries{cause: key.cause, isPartial: recent.IsPartial}
			byLikeness[key] = s
			all = append(all, s)
		}
		s.entries = append(s.entries, *e)
		s.endedWithElection = e.At.Before(elected[e.Shard])
		if now.Sub(e.At) < errorLasts && !s.endedWithElection {
			s.current++
		}
	}
	for _, s := range all {
		s.count(recent.Totals, findCause)
	}
	slices.SortStableFunc(all, func(a, b *errorSeries) int { return cmp.Or(b.current-a.current, b.total-a.total) })
	return all
}

// count adds up the totals of all pools whose errors belong to the series.
func (s *errorSeries) count(totals []senterrors.Total, findCause func(*senterrors.Entry) *Finding) {
	like := s.entries[0]
	for _, t := range totals {
		like.Database, like.ServerUser = t.Database, t.ServerUser
		if t.Shard == like.Shard && t.Kind == like.Kind && findCause(&like) == s.cause {
			s.total += t.Count
		}
	}
	s.total = max(s.total, len(s.entries)) // The totals lack a fraction of the oldest second.
}

func (all *findings) addErrors(urgency Urgency, s *errorSeries, surveyed *survey.Survey) {
	e := s.example()
	verb := "get an error"
	if urgency == Past {
		verb = "got an error in the last minute"
	}
	f := all.add(urgency, AboutPools, e.Shard, fmt.Sprintf("%s %s: %s", s.recipients(), verb, strings.TrimSuffix(e.Message, ".")))
	f.clients = s.current
	f.isOfErrors = true
	f.example = e
	f.Kind = "error " + e.Kind + e.Condition
	if e.MayQuoteData {
		f.Kind = "error " + e.Code
	}
	if e.Condition != "" {
		f.Headline += " (" + e.Condition + ")"
	}
	if urgency != Past && e.Shard != "" && pgerr.MayBeFailedLogin(e.Code) {
		f.login = survey.Login{Shard: e.Shard, Database: e.Database, User: e.User}
		f.loginError = e.Message
	}
	if e.Shard != "" {
		f.limit = pgerr.LimitReached(e.Code, e.Message)
	}
	f.refusesClients = refusesClient(e)
	f.suspects = suspectsOfError(e)
	f.fact("%s", s.howOften(surveyed.At))
	f.tellOrigins(s, surveyed)
	if e.FullText != "" {
		f.Statements = []string{"The whole error: " + e.FullText}
	}
	switch {
	case s.endedWithElection: // The hint was written for a shard without this primary, and may advise a promotion.
		f.step("Fencepost has found the shard's primary since. Check that the application has recovered.")
	case disabledDatabase(e) != "":
		f.step("Find out who ran DISABLE, because maintenance may be under way. When it is over, run ENABLE %s; on this process's admin console.",
			shard.InCommand(disabledDatabase(e)))
	case e.Remedy != "":
		f.step("%s", e.Remedy)
		if e.Advice != "" && e.Advice != e.Remedy {
			f.step("%s", e.Advice)
		}
		return // The facts name the clients, and Fencepost does not log a server's errors.
	case e.Advice != "":
		f.step("%s", e.Advice)
	}
	f.step(`To find the clients, search Fencepost's log for "error sent to client" (log_pooler_errors), or the application's log for the error.`)
}

// disabledDatabase returns "" for any other error. The database can be that of auth_query, and not the client's own.
func disabledDatabase(e *senterrors.Entry) (name string) {
	if _, err := fmt.Sscanf(strings.TrimPrefix(e.Message, "authentication "), "database %q is disabled", &name); err != nil {
		return ""
	}
	return name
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

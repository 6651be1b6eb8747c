package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/actors/shard/story"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

// This file reports the errors that clients have received (docs/dev/decisions/0077-findings-and-lost-commits.md).

const (
	// recentErrorWindow is how long after an error its cause is taken to persist.
	recentErrorWindow = introspect.RecentErrorWindow
	// minRoutineErrorCount is how often a routine error must occur to be reported. One mistyped password can cause two.
	minRoutineErrorCount = 3
)

// errorSeries groups errors of one kind on one shard, as errorSeriesKey defines. Errors that clients received before they had a pool have
// no shard, and form their own series.
type errorSeries struct {
	entries []senterrors.Entry // the oldest first
	// recentCount counts the entries that are younger than recentErrorWindow and than the shard's last election. Their cause is assumed to
	// persist.
	recentCount int
	// pool is the pool of all the errors, if that pool is troubled (see troubledPools). Otherwise it is zero.
	pool lane.PoolKey
	// total counts the errors of the series, including those that have no entry. isPartial is set if the true number may be higher.
	total     int
	isPartial bool
	// endedWithElection is set if the shard elected a primary after the last error of the series.
	endedWithElection bool
}

func findFailureErrors(c *ruleRun) {
	for _, s := range c.groupErrors(c.Errors.Failures) {
		if s.recentCount > 0 {
			c.addErrorFinding(UrgencyClientsWait, s)
		} else {
			c.addErrorFinding(UrgencyRecentlyOver, s)
		}
	}
}

func findRoutineErrors(c *ruleRun) {
	for _, s := range c.groupErrors(routineErrorsExceptSwitchovers(c.Snapshot)) {
		if s.recentCount > 0 && s.total >= minRoutineErrorCount {
			c.addErrorFinding(UrgencyRepeatedErrors, s)
		}
	}
}

// lastElectionTime returns when the shard last elected a primary, or zero if no election is known. It does so even if the shard has no
// primary now, so that errors from before that election do not count as current again during the next switchover or failover.
func lastElectionTime(s *introspect.ShardStatus) time.Time {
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

// isCancelOrTimeout reports whether an error was caused by a cancel request, statement_timeout, lock_timeout or NOWAIT.
func isCancelOrTimeout(e *senterrors.Entry) bool {
	return e.Shard != "" && (e.Code == pgerr.QueryCanceled || e.Code == pgerr.LockNotAvailable)
}

// errorSeriesKey is equal for all errors of one errorSeries. Errors during a failover get their own keys, and so do those of a pool that is
// paused, has a queue or has blocked statements (troubledPools). They may have a separate cause, whose finding must not hide the other
// errors.
type errorSeriesKey struct {
	shard, kind  string
	troubledPool lane.PoolKey
	inFailover   bool
}

// groupErrors groups the entries into series, and sorts them by recentCount and then by total, the highest first.
func (c *ruleRun) groupErrors(entries []senterrors.Entry) []*errorSeries {
	elected := map[string]time.Time{}
	moves := map[string]*story.Story{}
	for _, s := range c.Shards {
		elected[s.Name] = lastElectionTime(&s)
		moves[s.Name] = lastPrimaryChange(s.Stories)
	}
	troubled := c.troubledPools()
	keyOf := func(e *senterrors.Entry) errorSeriesKey {
		key := errorSeriesKey{shard: e.Shard, kind: e.Kind, inFailover: errorDuringFailover(moves[e.Shard], e)}
		if pool := (lane.PoolKey{Database: e.Database, ServerUser: e.ServerUser}); troubled[pool] {
			key.troubledPool = pool
		}
		return key
	}
	byKey := map[errorSeriesKey]*errorSeries{}
	var all []*errorSeries
	for i := range entries {
		e := &entries[i]
		key := keyOf(e)
		s := byKey[key]
		if s == nil {
			s = &errorSeries{pool: key.troubledPool, isPartial: c.Errors.IsPartial}
			byKey[key] = s
			all = append(all, s)
		}
		s.entries = append(s.entries, *e)
		s.endedWithElection = e.At.Before(elected[e.Shard])
		if c.At.Sub(e.At) < recentErrorWindow && !s.endedWithElection {
			s.recentCount++
		}
	}
	for _, s := range all {
		s.sumTotals(c.Errors.Totals, keyOf)
	}
	slices.SortStableFunc(all, func(a, b *errorSeries) int { return cmp.Or(b.recentCount-a.recentCount, b.total-a.total) })
	return all
}

// sumTotals sets s.total from the error counts of all pools whose errors belong to the series. The counts have no times, so the total can
// include errors from both inside and outside a failover.
func (s *errorSeries) sumTotals(totals []senterrors.WindowCount, keyOf func(*senterrors.Entry) errorSeriesKey) {
	like := s.entries[0]
	key := keyOf(&like)
	for _, t := range totals {
		like.Database = t.Database
		like.ServerUser = t.ServerUser
		if t.Shard == like.Shard && t.Kind == like.Kind && keyOf(&like) == key {
			s.total += t.Count
		}
	}
	s.total = max(s.total, len(s.entries)) // The totals lack a fraction of the oldest second.
}

func (c *ruleRun) addErrorFinding(urgency Urgency, s *errorSeries) {
	e := s.representativeError()
	verb := "get an error"
	if urgency == UrgencyRecentlyOver {
		verb = "got an error in the last minute"
	}
	f := c.addFinding(urgency, SectionPools, e.Shard, s.describeRecipients()+" "+verb)
	f.quoteInHeadline(": " + strings.TrimSuffix(e.Message, "."))
	f.affectedClients = s.recentCount
	f.affectedPools = []lane.PoolKey{s.pool}
	f.exampleError = e
	f.errorMessage = e.Message
	f.mergeKey = "error " + e.Kind + e.Condition
	if e.MayQuoteData {
		f.mergeKey = "error " + e.Code
	}
	if e.Condition != "" {
		f.Headline += " (" + e.Condition + ")"
	}
	f.addFact("%s", s.describeFrequency(c.At))
	f.summaryAsSymptom = s.describeFrequency(c.At) + " It says: " + e.Message + "."
	if urgency == UrgencyRepeatedErrors && isCancelOrTimeout(e) {
		f.summaryAsSymptom = "Statements were cancelled or timed out. " + s.describeFrequency(c.At)
	}
	f.addErrorOrigins(s, c.Snapshot)
	if e.FullText != "" {
		f.Statements = []string{"The whole error: " + e.FullText}
	}
	f.Steps = s.adviceSteps(e)
	f.explainClientLimits(c.ClientLimits)
	if isOwnLoginRefusal(e) {
		c.explainLoginRefusal(f)
	}
	// Fencepost refuses the old password, and until ALTER ROLE the server refuses the new one.
	if why := c.IgnoredOldPasswords[e.User]; why != "" && e.Code == pgerr.InvalidPassword {
		f.Steps = slices.Insert(f.Steps, 0, "The third field of this user's line in auth_file is ignored, so only one password works. "+why+". Then run RELOAD.")
	}
	if e.Shard == "" {
		return
	}
	if urgency != UrgencyRecentlyOver && pgerr.MayBeServerLoginFailure(e.Code) {
		c.compareLoginWithFleet(f, introspect.ServerLogin{Shard: e.Shard, Database: e.Database, User: e.User}, e.Message)
	}
	c.adviseOnServerLimit(f, pgerr.ReachedConnectionLimitName(e.Code, e.Message))
}

func (s *errorSeries) adviceSteps(e *senterrors.Entry) []string {
	const findClients = `To find the clients, search Fencepost's log for "error sent to client" (log_pooler_errors), or the application's log for the error.`
	switch disabled := pgerr.DisabledDatabase(e.Message); {
	case s.endedWithElection: // The error's hint dates from before the election, and may advise a promotion.
		return []string{"Fencepost has found the shard's primary since. Check that the application has recovered.", findClients}
	case disabled != "":
		return []string{"Find out who ran DISABLE, because maintenance may be under way. When it is over, run ENABLE " +
			shard.InCommand(disabled) + "; on this process's admin console.", findClients}
	case e.Remedy != "": // findClients is omitted: the facts name the clients, and Fencepost does not log a server's errors.
		return slices.Compact([]string{e.Remedy, cmp.Or(e.Advice, e.Remedy)})
	case e.Advice != "" && e.User == "": // Before the startup packet, the log has no such line.
		return []string{e.Advice}
	case e.Advice != "":
		return []string{e.Advice, findClients}
	}
	return []string{findClients}
}

// explainLoginRefusal adds to f the reasons why this member might refuse a login whose credentials are correct.
func (c *ruleRun) explainLoginRefusal(f *Finding) {
	if len(c.otherMembers) > 0 && !slices.ContainsFunc(c.otherMembers, func(m memberReport) bool { return m.hasSameFinding(f) }) {
		f.noteRefusedOnlyHere()
	}
	if len(c.RefusedFiles) > 0 { // The refused reload may be a coincidence, so its finding does not hide the refused logins.
		step := "A reload was refused, so a new user or password is not in force. " + strings.Join(stepsAfterRejectedReload(c.RefusedFiles), " ")
		f.Steps = slices.Insert(f.Steps, 0, step)
	}
}

// isOwnLoginRefusal reports whether Fencepost itself has refused a login for a reason of authentication, such as a wrong password.
func isOwnLoginRefusal(e *senterrors.Entry) bool {
	return e.Shard == "" && (e.Code == pgerr.InvalidPassword || e.Code == pgerr.InvalidAuthorization)
}

func (s *errorSeries) countByRecipient() map[senterrors.Recipient]int {
	counts := map[senterrors.Recipient]int{}
	for i := range s.entries {
		counts[s.entries[i].Recipient]++
	}
	return counts
}

// representativeError returns the latest error of the user and database that have received the most errors of the series.
func (s *errorSeries) representativeError() *senterrors.Entry {
	counts := s.countByRecipient()
	most := slices.Max(slices.Collect(maps.Values(counts)))
	i := len(s.entries) - 1
	for counts[s.entries[i].Recipient] < most {
		i--
	}
	return &s.entries[i]
}

// describeRecipients names the clients that have received the errors, for a headline. It quotes their database and user, because a client
// that has not logged in can make these names up.
func (s *errorSeries) describeRecipients() string {
	e := s.representativeError()
	if e.User == "" {
		return "New connections"
	}
	text := fmt.Sprintf("Clients of database %.63q (user %.63q)", e.Database, e.User)
	if len(s.countByRecipient()) > 1 {
		text += " and others"
	}
	return text
}

func (s *errorSeries) describeFrequency(now time.Time) string {
	last := &s.entries[len(s.entries)-1]
	times := humanize.CountWithNoun(s.total, "time")
	if s.isPartial {
		times = "at least " + times
	}
	return fmt.Sprintf("This process has sent an error with SQLSTATE %s %s in the last minute, most recently %s ago.",
		last.Code, times, humanize.Duration(max(now.Sub(last.At), time.Millisecond)))
}

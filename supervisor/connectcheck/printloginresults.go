package connectcheck

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/pgerr"
	"fencepost/internal/tlsconf"
)

// printRequiredLogins writes a line for each of the logins that must succeed for the check to pass, except those that were skipped. It
// returns an error if any has failed.
func (r *report) printRequiredLogins(attempts []*loginAttempt) error {
	made := filter(attempts, func(v *loginAttempt) bool { return v.skipReason == "" })
	failed := 0
	for _, v := range made {
		if v.err == nil {
			r.printLine("%s: %s", v.reportPrefix(), v.resultText)
			continue
		}
		failed++
		r.printLine("%s: FAILED: %v%s", v.reportPrefix(), v.err, v.failureAdvice(r.isConfigFromURL))
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d logins failed", failed, len(made))
	}
	return nil
}

// printOptionalLogins reports on the logins whose failure does not fail the check. It warns of those that have failed, and prints how many
// have succeeded.
func (r *report) printOptionalLogins(attempts, required []*loginAttempt) {
	succeeded := filter(slices.Concat(attempts, required), (*loginAttempt).hasSucceeded)
	type failure struct{ host, text string }
	isReported := map[failure]bool{}
	for _, v := range slices.Concat(required, attempts) {
		if v.err == nil {
			continue
		}
		cause := v.err
		if connect, ok := errors.AsType[*pgconn.ConnectError](cause); ok {
			cause = connect.Unwrap() // Without the user's name, a host's failure has the same text for all users, and is reported once.
		}
		key := failure{v.host, cause.Error()}
		switch {
		case !v.isOptional, isReported[key]:
		case v.refusal == nil:
			r.warn(v.reportPrefix(), "%v%s", cause, v.failureAdvice(r.isConfigFromURL))
		case slices.ContainsFunc(succeeded, v.isSameLogin):
			r.warn(v.reportPrefix(), "another host admits this login, but it would fail here, for example after a failover: %s%s", v.refusal.Message, v.failureAdvice(r.isConfigFromURL))
		case v.refusalMayBeHarmless():
			r.printNote(v.reportPrefix(), "%s. That matters only if clients use this user in this database", v.refusal.Message)
			continue
		default:
			r.warn(v.reportPrefix(), "%s%s", v.refusal.Message, v.failureAdvice(r.isConfigFromURL))
		}
		isReported[key] = true
	}
	if n := len(filter(attempts, (*loginAttempt).hasSucceeded)); n > 0 {
		r.printLine("clients: %d of %d logins succeeded", n, len(attempts))
	}
}

// printUntestedLogins names the users whose logins were skipped. If the server's catalog says that a skipped login would be refused, it
// warns instead, at most once for each label and user.
func (r *report) printUntestedLogins(attempts []*loginAttempt) {
	usersByReason := map[string][]string{}
	isReported := map[[2]string]bool{}
	for _, v := range attempts {
		key := [2]string{v.label, v.target.User}
		switch {
		case v.skipReason == "":
			isReported[key] = v.refusal != nil || isReported[key]
		case v.expectedRefusal == "":
			usersByReason[v.skipReason] = append(usersByReason[v.skipReason], strconv.Quote(v.target.User))
		case !isReported[key]:
			isReported[key] = true
			r.warn(v.reportPrefix(), "the server's catalog says that %s", v.expectedRefusal)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(usersByReason)) {
		r.printNote("clients", "some logins of %s were not tested: %s", joinFirstFew(usersByReason[reason]), reason)
	}
}

func (v *loginAttempt) isSameLogin(other *loginAttempt) bool {
	return v.target.Source == other.target.Source && v.target.Database == other.target.Database
}

// refusalMayBeHarmless reports whether a refusal is only about a combination of user and database that no client may need.
func (v *loginAttempt) refusalMayBeHarmless() bool {
	code := v.refusal.Code
	lacksWildcardDatabase := code == pgerr.InvalidCatalogName && v.target.Database == v.shard.MonitorDBName
	isAboutDatabase := lacksWildcardDatabase || code == pgerr.InsufficientPrivilege || pgerr.IsHBARejection(code, v.refusal.Message)
	return v.mayBeUnused && isAboutDatabase
}

// failureAdvice returns advice to append to the message of a refused login, beginning with ". ". It returns "" if there is none.
func (v *loginAttempt) failureAdvice(isOfURL bool) string {
	if tlsconf.IsCertificateRefused(v.err) {
		return ". " + certificateAdvice
	}
	if v.refusal == nil {
		return ""
	}
	if v.refusal.Code == pgerr.InvalidPassword && v.expectedRefusal != "" { // PostgreSQL returns this code for a missing role too.
		return ". The server's catalog says that " + v.expectedRefusal
	}
	if v.refusal.Code == pgerr.InvalidPassword && isOfURL {
		return ". " + pgerr.URLLoginAdvice
	}
	return strings.TrimSuffix(". "+pgerr.LoginAdvice(v.refusal.Code, v.refusal.Message), ". ")
}

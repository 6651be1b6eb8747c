package checkup

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/pgerr"
)

// tellRequired writes a line for each login that was made, and returns an error if any has failed.
func (r *report) tellRequired(visits []*visit) error {
	made := only(visits, func(v *visit) bool { return v.untested == "" })
	failed := 0
	for _, v := range made {
		if v.err == nil {
			r.say("%s: %s", v.subject(), v.said)
			continue
		}
		failed++
		r.say("%s: FAILED: %v%s", v.subject(), v.err, v.advice(r.isOfURL))
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d logins failed", failed, len(made))
	}
	return nil
}

// tellOptional warns of the logins that have failed, and counts the others.
func (r *report) tellOptional(visits, required []*visit) {
	succeeded := only(slices.Concat(visits, required), (*visit).hasSucceeded)
	type failure struct{ host, text string }
	isTold := map[failure]bool{}
	for _, v := range slices.Concat(required, visits) {
		if v.err == nil {
			continue
		}
		cause := v.err
		if connect, ok := errors.AsType[*pgconn.ConnectError](cause); ok {
			cause = connect.Unwrap() // Without the user's name, a fault of the host reads the same for all.
		}
		key := failure{v.host, cause.Error()}
		switch {
		case !v.isOptional, isTold[key]:
		case v.refusal == nil:
			r.warn(v.subject(), "%v", cause)
		case slices.ContainsFunc(succeeded, v.isSameLogin):
			r.warn(v.subject(), "another host admits this login, but it would fail here, for example after a failover: %s%s", v.refusal.Message, v.advice(r.isOfURL))
		case v.mayBeUnwanted():
			r.note(v.subject(), "%s. That matters only if clients use this user in this database", v.refusal.Message)
			continue
		default:
			r.warn(v.subject(), "%s%s", v.refusal.Message, v.advice(r.isOfURL))
		}
		isTold[key] = true
	}
	if n := len(only(visits, (*visit).hasSucceeded)); n > 0 {
		r.say("clients: %d of %d logins succeeded", n, len(visits))
	}
}

// tellUntested names the users whose logins were left out, and warns of what the catalog knows about these.
func (r *report) tellUntested(visits []*visit) {
	usersByReason := map[string][]string{}
	isTold := map[[2]string]bool{}
	for _, v := range visits {
		key := [2]string{v.what, v.target.User}
		switch {
		case v.untested == "":
			isTold[key] = v.refusal != nil || isTold[key]
		case v.obstacle == "":
			usersByReason[v.untested] = append(usersByReason[v.untested], strconv.Quote(v.target.User))
		case !isTold[key]:
			isTold[key] = true
			r.warn(v.subject(), "the server's catalog says that %s", v.obstacle)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(usersByReason)) {
		r.note("clients", "some logins of %s were not tested: %s", some(usersByReason[reason]), reason)
	}
}

func (v *visit) isSameLogin(other *visit) bool {
	return v.target.Source == other.target.Source && v.target.Database == other.target.Database
}

// mayBeUnwanted reports whether a refusal is only about a combination of user and database that no client may need.
func (v *visit) mayBeUnwanted() bool {
	code := v.refusal.Code
	lacksStandIn := code == pgerr.InvalidCatalogName && v.target.Database == v.shard.MonitorDBName
	isAboutDatabase := lacksStandIn || code == pgerr.InsufficientPrivilege || pgerr.IsAboutHBA(code, v.refusal.Message)
	return v.isTentative && isAboutDatabase
}

// advice continues the text of a failure. It may be empty.
func (v *visit) advice(isOfURL bool) string {
	if v.refusal == nil {
		return ""
	}
	if v.refusal.Code == pgerr.InvalidPassword && v.obstacle != "" { // PostgreSQL answers so for a missing role too.
		return ". The server's catalog says that " + v.obstacle
	}
	if v.refusal.Code == pgerr.InvalidPassword && isOfURL {
		return ". " + pgerr.URLLoginAdvice
	}
	return strings.TrimSuffix(". "+pgerr.LoginAdvice(v.refusal.Code, v.refusal.Message), ". ")
}

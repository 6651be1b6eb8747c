package fakepg

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"fencepost/actors/backend/codeguard"
	"fencepost/internal/catalog"
	"fencepost/internal/connreserve"
	"fencepost/internal/ownsql"
	"fencepost/internal/replay"
	"fencepost/internal/role"
	"fencepost/internal/state"
)

type kind uint8

const (
	selectRows   kind = iota // SELECT 'text' [FROM generate_series(1,n)]
	sleep                    // SELECT pg_sleep(seconds), 'text'
	raise                    // DO $$BEGIN RAISE EXCEPTION 'text'; END$$
	notice                   // DO $$BEGIN RAISE NOTICE 'text'; END$$
	begin                    // BEGIN
	commit                   // COMMIT
	rollback                 // ROLLBACK
	copyIn                   // COPY t FROM STDIN
	copyOut                  // COPY (SELECT 'text' FROM generate_series(1,n)) TO STDOUT
	set                      // SET name = 'text'
	configure                // SELECT pg_catalog.set_config('name','text',false)
	show                     // SHOW name
	discard                  // DISCARD ALL
	reset                    // state.ResetSessionSQL
	nothing                  // of what Fencepost sends to reset a session, the parts that have nothing to do here
	resetAll                 // RESET ALL
	lock                     // SELECT pg_try_advisory_lock(1)
	unlock                   // SELECT pg_advisory_unlock(1)
	question                 // a state.Inspection
	codeGuard                // a query of package codeguard
	identity                 // role.IdentityQuery
	position                 // role.PrimaryPositionQuery
	replayed                 // role.StandbyPositionQuery
	snapshot                 // role.SnapshotQuery, role.UncommittedOnStandbyQuery
	insert                   // INSERT INTO w VALUES ('text'), or into the unlogged table u
	call                     // SELECT write('text'): inserts like the one above
	guard                    // replay.Guard; with a text, replay.ShowTrees
	lookUp                   // a replay's question to the catalogue, which has one function
	look                     // a query of a catalog.Look
	activity                 // backend.ActivityQuery
	listen                   // LISTEN "name"
	unlisten                 // UNLISTEN "name", UNLISTEN *
	notify                   // NOTIFY "name", 'text'
	listened                 // pg_listening_channels(), as hexadecimal digits
	receipt                  // commitoutcome.ReceiptQuery
	serverRun                // commitoutcome.ReceiptSupportQuery
	inquiry                  // commitoutcome.StatusQueryFormat
	confirmation             // commitoutcome.StandbyWaitQuery
	endOrphan                // commitoutcome.TerminateOrphanFormat
	defer1                   // INSERT INTO d VALUES (1): violates a deferred constraint, so that the commit fails
)

// statement is one parsed statement.
type statement struct {
	kind kind
	text string // the literal, or the value of a SET
	name string // the parameter, channel or table
	n    int    // rows
	wait time.Duration
	xid  uint64 // that an inquiry is about

	// pid is the process that endOrphan ends. With sparesBusy it does so only if that waits for its client.
	pid        uint32
	sparesBusy bool
}

// returnsRows reports whether the statement has a row description.
func (s *statement) returnsRows() bool {
	return s.kind == selectRows || s.kind == sleep || s.kind == show || s.kind == configure || s.kind == identity ||
		s.kind == lock || s.kind == unlock || s.kind == question || s.kind == call || s.kind == activity || s.kind == listened ||
		s.kind == position || s.kind == replayed || s.kind == receipt || s.kind == codeGuard
}

// ends reports whether the statement is allowed in a failed transaction.
func (s *statement) ends() bool { return s.kind == commit || s.kind == rollback }

var patterns = []struct {
	kind kind
	re   *regexp.Regexp
}{
	{selectRows, regexp.MustCompile(`^SELECT '(?P<text>[^']*)'(?: FROM generate_series\(1,(?P<n>\d+)\))?$`)},
	{sleep, regexp.MustCompile(`^SELECT pg_sleep\((?P<wait>[0-9.]+)\), '(?P<text>[^']*)'$`)},
	{raise, regexp.MustCompile(`^DO \$\$BEGIN RAISE EXCEPTION '(?P<text>[^']*)'; END\$\$$`)},
	{notice, regexp.MustCompile(`^DO \$\$BEGIN RAISE NOTICE '(?P<text>[^']*)'; END\$\$$`)},
	{begin, regexp.MustCompile(`^BEGIN(?: ISOLATION LEVEL READ COMMITTED)?(?P<text> READ ONLY)?$`)},
	{commit, regexp.MustCompile(`^COMMIT$`)},
	{rollback, regexp.MustCompile(`^ROLLBACK$`)},
	{copyIn, regexp.MustCompile(`^COPY t FROM STDIN$`)},
	{copyOut, regexp.MustCompile(`^COPY \(SELECT '(?P<text>[^']*)' FROM generate_series\(1,(?P<n>\d+)\)\) TO STDOUT$`)},
	{set, regexp.MustCompile(`^SET (?P<name>[A-Za-z_.]+) ?= ?E?'(?P<text>[^']*)'$`)},
	{configure, regexp.MustCompile(`^SELECT pg_catalog\.set_config\('(?P<name>[^']*)','(?P<text>[^']*)',false\)$`)},
	{show, regexp.MustCompile(`^SHOW (?P<name>[A-Za-z_.]+)$`)},
	{lock, regexp.MustCompile(`^SELECT pg_try_advisory_lock\(1\)$`)},
	{unlock, regexp.MustCompile(`^SELECT (?:pg_advisory_unlock\(1\)|pg_catalog\.pg_advisory_unlock_all\(\))$`)},
	{nothing, regexp.MustCompile(`^(?P<text>RESET|CLOSE ALL|DISCARD TEMP|DISCARD SEQUENCES|DISCARD PLANS)(?: ROLE)?$`)},
	{resetAll, regexp.MustCompile(`^RESET ALL$`)},
	{discard, regexp.MustCompile(`^DISCARD ALL$`)},
	{insert, regexp.MustCompile(`^INSERT INTO (?P<name>[wu]) VALUES \('(?P<text>[^']*)'\)$`)},
	{call, regexp.MustCompile(`^SELECT write\('(?P<text>[^']*)'\)$`)},
	{set, regexp.MustCompile(`^SET (?P<name>synchronous_commit) = (?P<text>off)$`)},
	{listen, regexp.MustCompile(`^LISTEN "(?P<name>[^"]+)"$`)},
	{unlisten, regexp.MustCompile(`^UNLISTEN (?:\*|"(?P<name>[^"]+)")$`)},
	{notify, regexp.MustCompile(`^NOTIFY "(?P<name>[^"]+)", '(?P<text>[^']*)'$`)},
	{listened, regexp.MustCompile(`^SELECT pg_catalog.encode\(.*\) FROM pg_catalog.pg_listening_channels\(\)$`)},
	{defer1, regexp.MustCompile(`^INSERT INTO d VALUES \(1\)$`)},
}

// writeOID is that of the function write.
const writeOID = "20000"

var comment = regexp.MustCompile(`/\*.*?\*/`)

// WithoutPrologue is the query without the statements of package ownsql in front of it. A fake server has no defaults for them to undo.
func WithoutPrologue(sql string) string {
	sql = strings.TrimPrefix(sql, ownsql.Prologue)
	sql = strings.TrimPrefix(sql, ownsql.SetReadCommitted+";")
	if _, rest, more := strings.Cut(sql, ";"); more && ownsql.IsOwnSetupStatement(sql) {
		return rest
	}
	return sql
}

var customDefaultsHead, _, _ = strings.Cut(catalog.CustomSettingDefaultsQuery(nil), "{}")

// parse reads statements separated by semicolons; ok is false for what is none of those above, which is a syntax error.
func parse(sql string) (all []statement, ok bool) {
	if sql == catalog.LoginStateQuery || sql == catalog.UserMappingQuery || strings.HasPrefix(sql, customDefaultsHead) {
		return []statement{{kind: selectRows}}, true
	}
	if _, isGuard := codeguard.QuietRows(sql, 0, new(int)); isGuard {
		return []statement{{kind: codeGuard, text: sql}}, true
	}
	if sql == ownsql.CancelPermissionQuery { // Without a row, the call goes to the server.
		return []statement{{kind: selectRows}}, true
	}
	if s, isResolvers := parseResolverQuery(sql); isResolvers {
		return []statement{s}, true
	}
	sql = WithoutPrologue(sql)
	if isIdentityQuery(sql) { // most of what a simulated cluster is asked
		return []statement{{kind: identity, text: sql, n: 1}}, true
	}
	if sql == role.SnapshotQuery || sql == role.UncommittedOnStandbyQuery {
		return []statement{{kind: snapshot}}, true
	}
	if sql == connreserve.FreeSlotsQuery {
		return []statement{{kind: selectRows, text: "100", n: 1}}, true
	}
	if sql == role.PrimaryPositionQuery {
		return []statement{{kind: position}}, true
	}
	if sql == role.StandbyPositionQuery {
		return []statement{{kind: replayed}}, true
	}
	if sql == ownsql.SetReadCommitted || sql == state.ProbeTempBuffersSQL {
		return []statement{{kind: nothing, text: "SET"}}, true
	}
	if sql == ownsql.DisableTimeoutsInBatch {
		return []statement{{kind: nothing, text: "SELECT 0"}}, true
	}
	if catalog.IsFetchQuery(sql) {
		return []statement{{kind: look}}, true
	}
	if sql == replay.Guard || sql == replay.ShowTrees {
		return []statement{{kind: guard, text: sql[len(replay.Guard):]}}, true
	}
	if strings.HasPrefix(sql, replay.LookUp) {
		return []statement{{kind: lookUp, n: strings.Count(sql, writeOID)}}, true
	}
	if strings.Contains(sql, "pg_stat_get_activity(NULL)") {
		return []statement{{kind: activity}}, true
	}
	if sql == state.ResetSessionSQL {
		return []statement{{kind: reset, n: 1}}, true
	}
	for _, text := range split(comment.ReplaceAllString(sql, "")) {
		text = strings.TrimSpace(text)
		if text == "" {
			continue
		}
		s, ok := parseOne(text)
		if !ok {
			return nil, false
		}
		all = append(all, s)
	}
	return all, true
}

func parseOne(text string) (s statement, ok bool) {
	if isIdentityQuery(text) {
		return statement{kind: identity, text: text, n: 1}, true
	}
	if text == role.DetectAuroraQuery {
		return statement{kind: selectRows, text: "f", n: 1}, true
	}
	if text == state.ReseedRandomSQL {
		return statement{kind: nothing, text: "SELECT 0"}, true
	}
	if state.IsInspectionSQL(text) {
		return statement{kind: question}, true
	}
	for _, p := range patterns {
		m := p.re.FindStringSubmatch(text)
		if m == nil {
			continue
		}
		s = statement{kind: p.kind, n: 1}
		for i, name := range p.re.SubexpNames() {
			switch {
			case name == "text":
				s.text = m[i]
			case name == "name":
				s.name = m[i]
			case name == "n" && m[i] != "":
				s.n, _ = strconv.Atoi(m[i])
			case name == "wait":
				f, _ := strconv.ParseFloat(m[i], 64)
				s.wait = time.Duration(f * float64(time.Second))
			}
		}
		return s, true
	}
	return s, false
}

// split cuts at semicolons outside of quotes.
func split(sql string) (parts []string) {
	start, quoted, dollar := 0, false, false
	for i := 0; i < len(sql); i++ {
		switch {
		case !dollar && sql[i] == '\'':
			quoted = !quoted
		case !quoted && strings.HasPrefix(sql[i:], "$$"):
			dollar = !dollar
			i++
		case sql[i] == ';' && !quoted && !dollar:
			parts = append(parts, sql[start:i])
			start = i + 1
		}
	}
	return append(parts, sql[start:])
}

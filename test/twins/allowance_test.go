package twins

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/try"
)

func past(sql string) Step {
	return Step{Client: outside, Messages: []Message{{Kind: query, SQL: sql, Effect: alters}}}
}

func prepares(name string, s statement) Step {
	return Step{Messages: []Message{{Kind: parse, Name: name, SQL: s.sql, Effect: s.effect}, {Kind: syncs}}}
}

func runs(name string, values ...string) Step {
	return Step{Messages: []Message{{Kind: bind, Name: name, Values: values}, {Kind: execute}, {Kind: syncs}}}
}

// directly is the record of a script whose only client goes straight to the server.
func directly(t *testing.T, r *Rig, s Script) *record {
	t.Helper()
	try.Must(t, r.through.renew(s.Setup))
	c, err := r.through.connect(0, true, r.Patience)
	try.Must(t, err)
	defer c.conn.Close()
	rec := &record{Script: s, settings: map[place][]string{}}
	for i, step := range s.Steps {
		who := c
		if step.Client == outside {
			who = r.through.outside
		}
		answers, err := who.exchange(step.Messages...)
		try.Must(t, err)
		for m, a := range answers {
			who.note(i, step.Messages[m], a)
		}
		seen, err := transcript(r.through, who, answers)
		try.Must(t, err)
		rec.seen = append(rec.seen, seen)
	}
	rec.tables, err = r.through.contents()
	try.Must(t, err)
	return rec
}

// A pooler is played by a direct client that prepares a text before, between and behind two changes, and binds one of the
// three where the script says another. Later ones are allowed, earlier ones never; no answer shows which it was.
func TestAllowanceIsForLaterStatementsAlone(t *testing.T) {
	r := start(t, *version, false)
	for name, c := range map[string]struct {
		setup   []string
		insert  statement
		values  []string
		changes [2]string
	}{
		// real rounds the value, numeric drops its zero.
		"types": {columnTypes.setup, columnTypes.statements[0], []string{"100001", "016777217.125"},
			[2]string{"ALTER TABLE t ALTER price TYPE numeric(12,2)", "ALTER TABLE t ALTER price TYPE text"}},
		"overloads": {overloads.setup, overloads.statements[2], []string{"100001"},
			[2]string{overloads.changes[2][0], overloads.changes[0][0]}},
	} {
		script := func(bound int) Script {
			return Script{Pool: 1, Setup: c.setup, Logins: []int{0}, Steps: []Step{
				prepares("0", c.insert), past(c.changes[0]), prepares("1", c.insert), past(c.changes[1]), prepares("2", c.insert),
				runs(fmt.Sprint(bound), c.values...),
			}}
		}
		for meant := range 3 {
			for bound := range 3 {
				rec := directly(t, r, script(bound))
				rec.Script = script(meant)
				o, err := r.explain(rec)
				try.Must(t, err)
				if allowed := o.Difference == nil; allowed != (bound >= meant) || allowed && (o.Readings > 0) != (bound > meant) {
					t.Errorf("%s: statement %d in the place of %d: %d readings, difference: %v", name, bound, meant, o.Readings, o.Difference)
				}
			}
		}
	}
}

// The allowance is no licence: behind a change, an answer that no moment gives is a difference.
func TestMadeUpAnswersDiffer(t *testing.T) {
	r := start(t, *version, false)
	s := Script{Pool: 1, Setup: shadowing.setup, Logins: []int{0}, Steps: []Step{
		prepares("s", shadowing.statements[2]), past(shadowing.changes[0][0]), runs("s", "100001"),
	}}
	for name, forge := range map[string]func(*record){
		"a row": func(rec *record) { rec.seen[2][1][0] = `row "elsewhere"` },
		"an error": func(rec *record) {
			rec.seen[2][0], rec.seen[2][1] = []string{"ERROR 0A000 cached plan must not change result type"}, nil
		},
		"a status":     func(rec *record) { rec.seen[2][2][0] = "ready T" },
		"a setting":    func(rec *record) { rec.seen[2][3][0] += "x" },
		"a lost write": func(rec *record) { rec.tables = slices.Delete(rec.tables, 1, 2) },
		"half of each": func(rec *record) { rec.seen[2][1][0] = `row "orders"` }, // the answer of a later statement, the row of the first
	} {
		rec := directly(t, r, s)
		forge(rec)
		if o, err := r.explain(rec); err != nil || o.Difference == nil {
			t.Errorf("%s: no difference, error %v", name, err)
		}
	}
}

// Which error Fencepost gives depends on when it has read the catalog, so the answers are forged.
func TestErrorsForARecreatedType(t *testing.T) {
	const createDomain = `CREATE DOMAIN own.amount AS numeric(14,3)`
	r := start(t, *version, false)
	s := Script{Pool: 1, Setup: []string{createDomain}, Logins: []int{0}, Steps: []Step{
		prepares("s", shows(`SELECT 1::own.amount`)), past(`DROP DOMAIN own.amount; ` + createDomain), runs("s"),
	}}
	for answer, want := range map[string]bool{
		"ERROR 0A000 cached plan must not change result type": true,
		"ERROR 0A000 something else":                          false,
	} {
		rec := directly(t, r, s)
		rec.seen[2][0] = []string{answer}
		o, err := r.explain(rec)
		try.Must(t, err)
		if isAccepted := o.Difference == nil; isAccepted != want {
			t.Errorf("%s: accepted %v, want %v; difference: %v", answer, isAccepted, want, o.Difference)
		}
	}
}

func TestSeedGivesOneScript(t *testing.T) {
	for seed := range uint64(100) {
		if !reflect.DeepEqual(Generate(seed), Generate(seed)) || reflect.DeepEqual(Generate(seed), Generate(seed+1)) {
			t.Errorf("seed %d", seed)
		}
	}
}

func TestAcceptedDifferencesAreListed(t *testing.T) {
	page, err := os.ReadFile("../../docs/drivers.md")
	try.Must(t, err)
	_, list, _ := strings.Cut(string(page), "## What differs from a direct connection")
	list, _, _ = strings.Cut(list, "\n## ")
	limits, err := os.ReadFile("../../docs/limits.md")
	try.Must(t, err)
	_, wrongResults, _ := strings.Cut(string(limits), "\n### Prepared statements and settings\n")
	wrongResults, _, _ = strings.Cut(wrongResults, "\n#")
	list = strings.Join(strings.Fields(list+wrongResults), " ")
	for _, a := range accepted {
		if !strings.Contains(list, string(a.listed)) {
			t.Errorf("docs/drivers.md and docs/limits.md do not list %q, which the twins accept: %s", a.listed, a.how)
		}
	}
}

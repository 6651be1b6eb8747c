package twins

import (
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/try"
)

// queries is a step in which a client sends each text as a Query.
func queries(client int, texts ...string) Step {
	step := Step{Client: client}
	for _, sql := range texts {
		step.Messages = append(step.Messages, Message{Kind: query, SQL: sql, Effect: calls})
	}
	return step
}

// forgery changes a record into one that the documentation does not allow.
type forgery func(*testing.T, *record)

// forgeLine replaces a text in the answers of a step.
func forgeLine(step int, was, becomes string) forgery {
	return func(t *testing.T, rec *record) {
		t.Helper()
		for _, lines := range rec.seen[step] {
			for i, line := range lines {
				if strings.Contains(line, was) {
					lines[i] = strings.Replace(line, was, becomes, 1)
					return
				}
			}
		}
		t.Fatalf("step %d has no %s: %q", step, was, rec.seen[step])
	}
}

// forgeAnswer gives the first message of a step the answer that the first message of another step got.
func forgeAnswer(step, from int) forgery {
	return func(_ *testing.T, rec *record) { rec.seen[step][0] = rec.seen[from][0] }
}

// A differenceCase is a script that shows one documented difference, and results near it that are not documented.
type differenceCase struct {
	kind      listed
	script    Script
	forgeries map[string]forgery
}

// check requires that the twins accept the difference that Fencepost shows, and none of the forgeries.
func (c differenceCase) check(t *testing.T, r *Rig) {
	original, err := r.record(t.Context(), c.script)
	try.Must(t, err)
	outcome, err := r.explain(original)
	try.Must(t, err)
	if outcome.Difference != nil || outcome.Accepted[c.kind] == 0 {
		t.Fatalf("accepted:\n%sdifference: %v", outcome.Accepted, outcome.Difference)
	}
	for name, forge := range c.forgeries {
		forged := copyOf(original)
		forge(t, forged)
		outcome, err := r.explain(forged)
		try.Must(t, err)
		if outcome.Difference == nil {
			t.Errorf("the twins accept %s", name)
		}
	}
}

// copyOf returns a record that a forgery can change without changing the original.
func copyOf(original *record) *record {
	rec := *original
	rec.tables = slices.Clone(rec.tables)
	rec.seen = slices.Clone(rec.seen)
	for step := range rec.seen {
		rec.seen[step] = slices.Clone(rec.seen[step])
		for message := range rec.seen[step] {
			rec.seen[step][message] = slices.Clone(rec.seen[step][message])
		}
	}
	return &rec
}

func TestOnlyTheDocumentedResultIsAccepted(t *testing.T) {
	const nextTicket = `SELECT nextval('common.ticket')`
	twoClients := []int{plainLogin, plainLogin}
	insertAndSleep := queries(0, `INSERT INTO common.t VALUES (1); `+longSleep)
	insertAndSleep.Leave = interrupts
	contested := queries(0, nextTicket, selectLastval.sql)
	contested.Contested = true
	readView := Step{Messages: append(extended(`SELECT * FROM v`, 0), Message{Kind: syncs})}
	shadowedView := Script{Pool: 1, Setup: views.setup, Logins: twoClients, Arm: Arm{Enabled: []string{"prepare_unnamed"}}, Steps: []Step{
		readView, past(`CREATE VIEW own.v AS SELECT 5 AS n`), readView,
	}}

	cases := map[string]differenceCase{
		"undeclared setting": {
			emptyForNull,
			Script{Pool: 1, Fresh: true, NewServerConnections: true, Logins: twoClients, Steps: []Step{
				queries(0, `SET app.note = 'a'`),
				queries(1, "BEGIN", "SELECT 1"), // The connection is chosen before the transaction's second statement.
				queries(1, readUndeclared.sql),
				queries(1, "COMMIT"),
				queries(0, readUndeclared.sql),
			}},
			map[string]forgery{
				"another client's value": forgeAnswer(2, 4),
				"a lost value":           forgeAnswer(4, 2),
			},
		},
		"spelling of a list": {
			respelledList,
			Script{Pool: 1, Logins: []int{compactListLogin}, Steps: []Step{
				queries(0, resetPath.sql+"; "+readPath.sql),
				queries(0, readPath.sql),
			}},
			map[string]forgery{
				"another list":                      forgeLine(0, spacedList, "own, common"),
				"the spelling in a later statement": forgeLine(1, compactList, spacedList),
			},
		},
		"lastval": {
			lostNumbers,
			Script{Pool: 1, Code: true, Setup: lastNumbers.setup, Logins: twoClients, Steps: []Step{
				queries(0, nextTicket),
				queries(0, selectLastval.sql),
				queries(1, nextTicket),
				queries(1, selectLastval.sql),
				queries(0, selectLastval.sql),
				contested,
			}},
			map[string]forgery{
				"another client's number":                forgeAnswer(4, 3),
				"55000 without a change of connection":   forgeAnswer(1, 4),
				"55000 for a statement that was in time": func(_ *testing.T, rec *record) { rec.seen[5][1] = rec.seen[4][0] },
			},
		},
		"process number": {
			processNumber,
			Script{Pool: 2, Logins: twoClients, Steps: []Step{
				queries(0, "BEGIN", readProcess.sql),
				queries(0, readProcess.sql),
				queries(1, readProcess.sql),
			}},
			map[string]forgery{
				"a change within a transaction": forgeLine(1, `row "`, `row "9`),
				"the process of another client's open transaction": func(_ *testing.T, rec *record) {
					rec.seen[2][0][1] = rec.seen[1][0][1]
				},
			},
		},
		"pg_prepared_statements": {
			sharedStatements,
			Script{Pool: 1, Logins: twoClients, Steps: []Step{
				prepares("s1", shows(`SELECT 17`)),
				runs("s1"),
				prepares("s2", shows(`SELECT 17`)),
				queries(0, readPrepared.sql),
			}},
			map[string]forgery{"a text that the client has not parsed": forgeLine(3, "SELECT 17", "SELECT 18")},
		},
		"close without Terminate": {
			cancelledAtClose,
			Script{Pool: 1, Setup: columnTypes.setup, Logins: twoClients, Steps: []Step{insertAndSleep}},
			map[string]forgery{
				"a row of the cancelled Query": func(_ *testing.T, rec *record) { rec.tables = append(rec.tables, `row "common.t (1,)"`) },
			},
		},
		"Terminate without Sync": {
			answersAfterTerminate,
			Script{Pool: 1, Logins: twoClients, Steps: []Step{{Messages: extended(`SELECT 17`, 0), Leave: awaitsTheClose}}},
			map[string]forgery{"a wrong row": forgeLine(0, `"17"`, `"18"`)},
		},
	}
	r := start(t, *version, false)
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { c.check(t, r) })
	}

	// Fencepost reuses a Parse only within a second. The stale answer is forged, so that the test does not depend on a clock.
	t.Run("reused Parse", func(t *testing.T) {
		stale, err := r.record(t.Context(), shadowedView)
		try.Must(t, err)
		stale.seen[2] = stale.seen[0]
		withoutSetting := copyOf(stale)
		withoutSetting.preparesUnnamed = false
		afterVisibleDDL := copyOf(stale)
		afterVisibleDDL.Steps = slices.Clone(stale.Steps)
		afterVisibleDDL.Steps[1].Client = 1

		for _, rec := range []*record{stale, withoutSetting, afterVisibleDDL} {
			outcome, err := r.explain(rec)
			try.Must(t, err)
			if isAccepted := outcome.Difference == nil; isAccepted != (rec == stale) {
				t.Errorf("accepted: %t\n%s", isAccepted, rec.Script)
			}
		}
	})
}

package twins

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"fencepost/soak/rig/try"
)

// With prepare_unnamed, an unnamed SELECT may run as it was parsed before DDL that Fencepost has not seen. A second direct
// session, the witness, bears that out: it parses the text before the DDL, and executes it in the client's place.

// A reuse says that the SELECT of a step was parsed before an earlier step.
type reuse struct {
	step, parsedBefore int
	settings           string // a text that gives the witness the client's settings
}

// mayBeReused reports whether a step is a request whose Parse Fencepost may leave out, if its client is idle.
func mayBeReused(step Step) bool {
	var kinds []Kind
	for _, m := range step.Messages {
		if m.Kind != describePortal {
			kinds = append(kinds, m.Kind)
		}
	}
	if !slices.Equal(kinds, []Kind{parse, bind, execute, syncs}) {
		return false
	}
	parsed, bound := step.Messages[0], step.Messages[1]
	isUnnamed := parsed.Name == "" && bound.Name == "" && bound.Portal == ""
	return isUnnamed && parsed.Effect == 0 && strings.HasPrefix(parsed.SQL, "SELECT")
}

// suspectReuse notes the reuses that could explain a difference in step i, which an idle client has sent.
func (r *replay) suspectReuse(i int, c *client) error {
	if !r.preparesUnnamed || !mayBeReused(r.Steps[i]) {
		return nil
	}
	settings, err := copySettings(c)
	if err != nil {
		return err
	}
	for k := i - 1; k >= 0 && !r.commitsVisibleDDL(k); k-- {
		if hidesDDL(r.Steps[k]) {
			r.possibleReuses = append(r.possibleReuses, reuse{step: i, parsedBefore: k, settings: settings})
		}
	}
	return nil
}

// hidesDDL reports whether a step has DDL that goes past Fencepost, or is in a text that Fencepost cannot read.
func hidesDDL(step Step) bool {
	return slices.ContainsFunc(step.Messages, func(m Message) bool {
		return m.Effect&alters != 0 && (step.Client == outside || strings.Contains(m.SQL, "public.migrate("))
	})
}

// commitsVisibleDDL reports whether a step has run and committed DDL through Fencepost. No older Parse may be used after that.
func (r *record) commitsVisibleDDL(i int) bool {
	lines := slices.Concat(r.seen[i]...)
	hasLine := func(prefix string) bool {
		return slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, prefix) })
	}
	ranDDL := hasLine("complete CREATE") || hasLine("complete ALTER") || hasLine("complete DROP")
	return r.Steps[i].Client != outside && ranDDL && hasLine("ready I") && !hasLine("ERROR")
}

// copySettings returns a text that gives another session the settings on which the answers to a SELECT depend.
func copySettings(c *client) (_ string, err error) {
	defer try.Catch(&err)
	const template = `SELECT 'SELECT ' || string_agg(format('set_config(%%L, %%L, false)', name, current_setting(name)), ', ')
		FROM unnest('{%s,extra_float_digits}'::text[]) name`
	a := try.Get(c.command(fmt.Sprintf(template, strings.Join(readBy, ","))))
	return strconv.Unquote(strings.TrimPrefix(a.lines[1], "row "))
}

// summonWitnesses has a witness parse each SELECT that the explanation wants parsed before step i.
func (r *replay) summonWitnesses(i int) (err error) {
	defer try.Catch(&err)
	for _, reused := range r.reuses {
		if reused.parsedBefore != i {
			continue
		}
		if _, altering := holders(r.clients, outside); altering {
			return errNoReading // the Parse would wait for a lock
		}
		witness := try.Get(login(r.direct.addr, r.direct.name, nil, r.direct.outside.patience))
		r.witnesses[reused.step] = witness
		try.Get(witness.command(reused.settings))
		answers := try.Get(witness.exchange(r.Steps[reused.step].Messages[0], Message{Kind: syncs}))
		if !answers[0].ok {
			return errNoReading
		}
	}
	return nil
}

// testify returns the answers of the witness for step i. If its Bind fails, Fencepost would have parsed the text again.
func (r *replay) testify(i int, witness *client) ([]answer, error) {
	answers, err := witness.exchange(r.Steps[i].Messages[1:]...)
	if err != nil {
		return nil, err
	}
	if !answers[0].ok {
		return nil, errNoReading
	}
	r.accepted[reusedParse]++
	return slices.Insert(answers, 0, answer{lines: []string{"ParseComplete"}, ok: true}), nil
}

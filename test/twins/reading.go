package twins

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"fencepost/soak/rig/try"
)

// A reading is the allowance, for one Bind or Describe: its statement is one that the same session prepares later than the
// script says, never earlier.
type reading struct {
	step int // before which it is prepared, or now: right before the message

	// As by a new Parse. Otherwise as PostgreSQL analyses a statement again: with the parameter types of the first Parse, under
	// the settings that the session has at the message, and other columns are an error.
	anew bool
	// A Bind that PostgreSQL refuses for its columns leaves an empty portal in the failed block. Fencepost's refusal leaves none.
	leavesPortal bool
}

const now = -1

// readBy are the settings by which the scripts' texts are read.
var readBy = []string{"search_path", "role", "DateStyle", "TimeZone", "IntervalStyle", "transform_null_equals", "array_nulls"}

// errNoReading ends a replay with a reading that the session cannot have had.
var errNoReading = errors.New("the statement cannot be prepared at that moment")

// A doubt is a Bind or Describe for which a reading may matter.
type doubt struct {
	place
	moments []int // now, and the last step of each catalog that there has been since the Parse
	lasting bool  // its reading may show only in later steps
}

// suspect notes a doubt if the message is one. Too many would only cost time: without a change all readings are the same.
func (r *replay) suspect(at place, c *client) {
	step := r.Steps[at.step]
	m := step.Messages[at.message]
	s := c.statements[m.Name]
	if s == nil || m.Kind != bind && m.Kind != describe {
		return
	}
	d := doubt{place: at, moments: []int{now}, lasting: m.Kind == bind && (s.Effect&^calls != 0 || m.Portal != "" || step.Leave != stays)}
	changed := c.touched&(sets|alters) != 0
	for _, ch := range slices.Backward(r.changes) {
		changed = changed || ch.step >= s.step && (ch.effect&alters != 0 || r.Steps[ch.step].Client == step.Client)
		if ch.step > s.step && ch.effect&alters != 0 {
			d.moments = append(d.moments, ch.step)
		}
	}
	if changed || c.status == 'E' { // a failed block refuses a Parse
		r.doubts = append(r.doubts, d)
	}
}

// aside runs a text of the run's own in a session, without a Sync, and leaves the unnamed statement and portal alone.
func aside(c *client, sql string) (answer, error) {
	got, err := c.exchange(Message{Kind: closeStatement, Name: "aside"}, Message{Kind: parse, Name: "aside", SQL: sql},
		Message{Kind: bind, Name: "aside", Portal: "aside"}, Message{Kind: execute, Portal: "aside"}, Message{Kind: closePortal, Portal: "aside"})
	if err == nil && got[3].lines == nil {
		err = errNoReading
	}
	if err != nil {
		return answer{}, err
	}
	return got[3], nil
}

// settingsOf returns a session's values of readBy.
func settingsOf(c *client) ([]string, error) {
	a, err := aside(c, "SELECT concat_ws('|', current_setting('"+strings.Join(readBy, "'), current_setting('")+"'))")
	if err != nil {
		return nil, err
	}
	values, err := strconv.Unquote(strings.TrimPrefix(a.lines[0], "row "))
	return strings.Split(values, "|"), err
}

// setLocally gives a session values of readBy, up to the end of its transaction.
func setLocally(c *client, values []string) error {
	var all []string
	for i, name := range readBy {
		all = append(all, fmt.Sprintf("set_config('%s', '%s', true)", name, values[i]))
	}
	_, err := aside(c, "SELECT "+strings.Join(all, ", "))
	return err
}

func laterName(at place) string { return fmt.Sprintf("later_%d_%d", at.step, at.message) }

// prepareLater prepares the statement of a message once more. It returns the answer to the Parse, and whether an analysis
// has to refuse the statement for its columns.
func (r *replay) prepareLater(at place, c *client) (_ answer, refused bool, err error) {
	s := c.statements[r.Steps[at.step].Messages[at.message].Name]
	if s == nil || c.skipping {
		return answer{}, false, errNoReading
	}
	m, anew := s.Message, r.readings[at].anew
	if m.Name = laterName(at); !anew {
		m.Types = s.first.types
	}
	got, err := c.exchange(m, Message{Kind: describe, Name: m.Name})
	if err != nil {
		return answer{}, false, err
	}
	return got[0], got[0].ok && !anew && got[1].columns != s.first.columns, nil
}

// prepareFor prepares what readings want prepared before a step.
func (r *replay) prepareFor(step int) (err error) {
	defer try.Catch(&err)
	for at, reading := range r.readings {
		if reading.step != step {
			continue
		}
		who := r.Steps[at.step].Client
		c := r.clients[who]
		if _, altering := holders(r.clients, who); altering || c == nil || c.copyBegunBy != "" || r.settings[at] == nil {
			return errNoReading
		}
		synced := !c.midBatch
		c.midBatch = true
		own := try.Get(settingsOf(c))
		if !reading.anew {
			try.To(setLocally(c, r.settings[at]))
		}
		parsed, refused, err := r.prepareLater(at, c)
		if try.To(err); !parsed.ok || refused {
			return errNoReading
		}
		try.To(setLocally(c, own))
		if synced {
			try.Get(c.exchange(Message{Kind: syncs}))
			c.midBatch = false
		}
	}
	return nil
}

// read runs a Bind or Describe with its later statement.
func (r *replay) read(at place, c *client) (_ answer, err error) {
	defer try.Catch(&err)
	m := r.Steps[at.step].Messages[at.message]
	if c.statements[m.Name] == nil {
		return answer{}, errNoReading
	}
	if c.midBatch = true; r.readings[at].step == now {
		if c.status != 'E' {
			r.settings[at] = try.Get(settingsOf(c))
		}
		parsed, refused, err := r.prepareLater(at, c)
		if try.To(err); refused && r.readings[at].leavesPortal {
			parsed = try.Get(c.exchange(Message{Kind: closeStatement, Name: "aside"}, Message{Kind: parse, Name: "aside", SQL: "SELECT public.refuse()"},
				Message{Kind: bind, Name: "aside", Portal: m.Portal}))[2]
		} else if refused {
			parsed = try.Get(aside(c, `DO $$BEGIN RAISE feature_not_supported USING MESSAGE = 'cached plan must not change result type'; END$$`))
		}
		if !parsed.ok {
			return r.withParameters(at, c, parsed), nil
		}
	}
	name := m.Name
	m.Name = laterName(at)
	a := try.Get(c.exchange(m))[0]
	for i, line := range a.lines {
		a.lines[i] = strings.ReplaceAll(line, m.Name, name)
	}
	return a, nil
}

// withParameters is the error of a Describe as PostgreSQL's own analysis gives it, behind the ParameterDescription of the first Parse, if
// the record has one. Where Fencepost's Parse fails there is none.
func (r *replay) withParameters(at place, c *client, failed answer) answer {
	m := r.Steps[at.step].Messages[at.message]
	first, seen := c.statements[m.Name].first.lines, r.seen[at.step]
	if m.Kind == describe && !r.readings[at].anew && len(first) > 0 && at.message < len(seen) && len(seen[at.message]) > len(failed.lines) {
		failed.lines = slices.Concat(first[:1], failed.lines)
	}
	return failed
}

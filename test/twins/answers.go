package twins

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file has the documented differences that show in one answer and change nothing else.

// circumstances are what a direct session knew when it came to a message.
type circumstances struct {
	sql         string   // what the message runs, if anything
	transaction []string // the texts that its transaction had run before
}

// ranText is a text that a client has begun to run.
type ranText struct {
	place
	sql string
}

// answerRules say, for each of these differences, whether a pair of answers is exactly what the documentation describes.
var answerRules = []struct {
	kind    listed
	accepts func(*replay, *Difference, circumstances) bool
}{
	{emptyForNull, (*replay).isEmptyForNull},
	{nullForEmpty, (*replay).isNullForEmpty},
	{respelledList, (*replay).isRespelledList},
	{processNumber, (*replay).isOwnServerProcess},
	{sharedStatements, (*replay).isListOfSharedStatements},
	{recreatedType, (*replay).isErrorForRecreatedType},
}

// acceptsAnswer reports whether a difference in the present step is a documented one, and counts it.
func (r *replay) acceptsAnswer(d *Difference) bool {
	for _, rule := range answerRules {
		if rule.accepts(r, d, r.circumstances[d.at.message]) {
			r.accepted[rule.kind]++
			return true
		}
	}
	return false
}

// isOnly reports whether the answers are equal, except that Fencepost's has one text wherever the direct one has another.
func (d *Difference) isOnly(through, direct string) bool {
	return slices.EqualFunc(d.through, d.direct, func(throughLine, directLine string) bool {
		return throughLine == strings.ReplaceAll(directLine, direct, through)
	})
}

// onlyValue returns Fencepost's value, if the answers are equal except for one row with one column.
func (d *Difference) onlyValue() (value string, ok bool) {
	through, direct := d.odd()
	if len(through) != 1 || len(direct) != 1 || !strings.HasPrefix(direct[0], "row ") || !d.isOnly(through[0], direct[0]) {
		return "", false
	}
	value, err := strconv.Unquote(strings.TrimPrefix(through[0], "row "))
	return value, err == nil
}

// isNullForEmpty accepts NULL for a setting that has no value. A direct session returns an empty one after it has reset it.
func (r *replay) isNullForEmpty(d *Difference, in circumstances) bool {
	return in.sql == readUndeclared.sql && d.isOnly(`row NULL`, `row ""`)
}

// isEmptyForNull needs no look at the history: a direct session returns NULL only before it has set the setting.
func (r *replay) isEmptyForNull(d *Difference, in circumstances) bool {
	return in.sql == readUndeclared.sql && d.isOnly(`row ""`, `row NULL`)
}

// isRespelledList accepts the other spelling after a reset, in the same transaction or in the same write.
func (r *replay) isRespelledList(d *Difference, in circumstances) bool {
	recent := slices.Clone(in.transaction)
	for _, ran := range r.history {
		if ran.step == d.at.step && ran.message <= d.at.message {
			recent = append(recent, ran.sql)
		}
	}
	return slices.ContainsFunc(recent, resetsSearchPath) && d.isOnly(spacedList, compactList)
}

func resetsSearchPath(sql string) bool {
	ways := []string{"RESET search_path", "RESET ALL", "search_path TO DEFAULT", "DISCARD ALL"}
	return slices.ContainsFunc(ways, func(way string) bool { return strings.Contains(sql, way) })
}

// isOwnServerProcess accepts any process number that stays the same within a transaction, and that no open transaction of
// another client has.
func (r *replay) isOwnServerProcess(d *Difference, in circumstances) bool {
	process, ok := d.onlyValue()
	if in.sql != readProcess.sql || !ok {
		return false
	}
	if _, err := strconv.Atoi(process); err != nil {
		return false
	}
	who := r.Steps[d.at.step].Client
	for client, known := range r.serverProcesses {
		hasChanged := client == who && known != process
		isShared := client != who && known == process
		if hasChanged || isShared {
			return false
		}
	}
	r.serverProcesses[who] = process
	return true
}

// isErrorForRecreatedType accepts the error that a direct session would give too, if it had analyzed the statement again.
func (r *replay) isErrorForRecreatedType(d *Difference, _ circumstances) bool {
	return d.isOnly("ERROR 0A000 cached plan must not change result type", "ERROR 42704 type with OID OID does not exist")
}

// restoresStartupSetting matches the statements that Fencepost prepares to give a client its startup settings after a reset.
var restoresStartupSetting = regexp.MustCompile(`^(BEGIN|COMMIT|SET (LOCAL )?"[a-z_.]+"='[^;]*')$`)

// isFencepostsOwn reports whether a text is one that Fencepost prepares for itself. Its queries about a session's state name
// the schema pg_catalog, which no statement of a script does.
func isFencepostsOwn(text string) bool {
	checksSessionState := strings.HasPrefix(text, "SELECT ") && strings.Contains(text, "pg_catalog.")
	// These only occupy a name, so that the server itself refuses a client's duplicate Parse or answers its DEALLOCATE.
	isPlaceholder := text == "" || text == "SELECT"
	return checksSessionState || isPlaceholder || restoresStartupSetting.MatchString(text)
}

// isListOfSharedStatements accepts a pg_prepared_statements in which every text is one that the reading client has parsed,
// or one of Fencepost's own.
func (r *replay) isListOfSharedStatements(d *Difference, in circumstances) bool {
	list, ok := d.onlyValue()
	if in.sql != readPrepared.sql || !ok {
		return false
	}
	var texts []string
	if err := json.Unmarshal([]byte(list), &texts); err != nil {
		return false
	}
	texts = slices.DeleteFunc(texts, isFencepostsOwn)
	for _, step := range r.Steps[:d.at.step+1] {
		for _, m := range step.Messages {
			if m.Kind == parse && step.Client == r.Steps[d.at.step].Client {
				texts = slices.DeleteFunc(texts, func(text string) bool { return text == m.text() })
			}
		}
	}
	return len(texts) == 0
}

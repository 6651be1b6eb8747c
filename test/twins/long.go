package twins

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"fencepost/soak/rig/try"
)

// Fencepost treats a message differently when it is longer than a buffer, or than what it is willing to keep or to read. This file makes
// requests and answers of lengths around these thresholds.

const (
	kiB = 1 << 10
	miB = 1 << 20

	// analysedBytes is the longest SQL in which Fencepost follows a SET. In longer SQL, a SET pins the client (docs/limits.md).
	analysedBytes = 256 * kiB
	// statementBytes is what the named statements of a client may take together (docs/limits.md).
	statementBytes = 16 * miB
)

var (
	// usualThresholds has those twice at which most changes.
	usualThresholds = []int{512, kiB, 2 * kiB, 4 * kiB, 8 * kiB, 8 * kiB, 16 * kiB, 16 * kiB, 32 * kiB, 32 * kiB, 64 * kiB, 64 * kiB,
		128 * kiB, analysedBytes, analysedBytes, 512 * kiB}
	// One message above hugeThresholds can cost as much as a whole script.
	hugeThresholds = []int{miB, miB, miB, miB, miB, miB, miB, 4 * miB, 8 * miB, statementBytes}
)

// length returns a number of bytes near one of usualThresholds.
func (g *generator) length() int { return g.near(pick(g, usualThresholds)) }

// near returns a length well above a threshold, or one with which the rest of the message decides on which side it is.
func (g *generator) near(threshold int) int {
	if g.oneIn(3) {
		return threshold - g.IntN(100)
	}
	return threshold + 1 + g.IntN(min(threshold/4, 64*kiB))
}

// filler stands for so many bytes in a text, a value or a row of COPY. It keeps scripts small and readable.
func filler(bytes int) string { return fmt.Sprintf("<%d bytes>", bytes) }

var fillers = regexp.MustCompile(`<(\d+) bytes>`)

func (m Message) hasFiller() bool {
	return fillers.MatchString(m.SQL) || slices.ContainsFunc(m.Values, fillers.MatchString)
}

// pattern has a prime length, so that bytes show if they are moved by the size of a buffer.
const pattern = "abcdefghijklmnopqrstuvwxyz 0123456789"

// filled replaces each filler by its bytes.
func filled(text string) string {
	return fillers.ReplaceAllStringFunc(text, func(found string) string { return patterned(fillerBytes(found)) })
}

func fillerBytes(filler string) int {
	return try.Get(strconv.Atoi(fillers.FindStringSubmatch(filler)[1]))
}

func patterned(bytes int) string { return strings.Repeat(pattern, bytes/len(pattern)+1)[:bytes] }

// text is the SQL of a Query or a Parse as it is sent.
func (m Message) text() string {
	switch {
	case m.Padding == 0:
		return filled(m.SQL)
	case m.PadsFront:
		return "/* " + patterned(m.Padding) + " */ " + filled(m.SQL)
	}
	return filled(m.SQL) + " /* " + patterned(m.Padding) + " */"
}

// longStatements have a request or an answer of about so many bytes. Each of these bytes shows in the answer.
func longStatements(bytes int) []statement {
	made := fmt.Sprintf("left(repeat('%s', %d), %d)", pattern, bytes/len(pattern)+1, bytes)
	return []statement{
		shows(`SELECT md5('` + filler(bytes) + `')`),
		shows(`SELECT md5($1)`, []string{filler(bytes)}),
		writes(`INSERT INTO common.bulk VALUES ($1, md5('`+filler(bytes)+`'))`, id),
		writes(`INSERT INTO common.bulk VALUES ($1, md5($2))`, id, []string{filler(bytes)}),
		shows(`SELECT g, ` + made + ` FROM generate_series(1, 2) g`),
		shows(`INSERT INTO common.bulk VALUES ($1, 'returned') RETURNING `+made, id),
		shows(`COPY (SELECT ` + made + `) TO STDOUT`),
		shows(`SELECT ` + made + `::int`), // The error quotes the value.
		{`DO $$BEGIN RAISE NOTICE '%', ` + made + `; END$$`, calls, nil},
	}
}

// wideStatement has a long RowDescription.
func wideStatement(columns int) statement {
	list := make([]string, columns)
	for i := range list {
		list[i] = fmt.Sprintf("%d AS %s", i, strings.Repeat("c", 60))
	}
	return shows("SELECT " + strings.Join(list, ", "))
}

// addLongStatements gives the script's clients long statements.
func (g *generator) addLongStatements() {
	g.script.Setup = append(g.script.Setup, `CREATE TABLE common.bulk (id int, digest text)`)
	g.statements = append(g.statements, pick(g, longStatements(g.length())))
	g.moves = append(g.moves, move{16, (*generator).runLong}, move{1, (*generator).runWide}, move{2, (*generator).runHuge},
		move{1, (*generator).setInLongText})
}

func (g *generator) runLong(c *guess) { g.runStatement(c, pick(g, longStatements(g.length()))) }
func (g *generator) runWide(c *guess) { g.runStatement(c, wideStatement(pick(g, []int{120, 900}))) }

// runHuge runs a statement once, and drops it in the same write. docs/settings.md restricts what else can be done with one so long.
func (g *generator) runHuge(c *guess) {
	threshold := pick(g, hugeThresholds)
	s := pick(g, longStatements(g.near(threshold)))
	if g.oneIn(3) {
		g.send(c, g.asQuery(c, s))
		return
	}
	name := ""
	if threshold < statementBytes && g.oneIn(2) {
		name = "huge"
	}
	g.send(c, Message{Kind: parse, Name: name, SQL: s.sql, Effect: s.effect}, Message{Kind: bind, Name: name, Values: g.values(c, s)},
		Message{Kind: execute}, Message{Kind: syncs}, Message{Kind: closeStatement, Name: name}, Message{Kind: syncs})
	delete(c.prepared, name)
}

// setInLongText changes a setting in SQL that Fencepost does not analyse. That pins the client, so it leaves in the same write.
// A reset is left out, because it would show the server's default until its transaction ends (docs/drivers.md).
func (g *generator) setInLongText(c *guess) {
	sql := g.setting(c)
	for countsAsReset(sql) {
		sql = g.setting(c)
	}
	messages := g.inEitherProtocol(sets, sql)
	messages[0].Padding, messages[0].PadsFront = analysedBytes+g.IntN(kiB), g.oneIn(2)
	g.send(c, append(messages, g.asQuery(c, session))...).Leave = awaitsTheClose
	g.present = slices.DeleteFunc(g.present, func(other *guess) bool { return other == c })
}

func countsAsReset(sql string) bool {
	return strings.HasPrefix(sql, "RESET") || strings.HasSuffix(sql, "DEFAULT") || strings.Contains(sql, "role = none")
}

// dynamicBlock begins a DO block with dynamic SQL, which pins its client if it is longer than analysedBytes (docs/limits.md).
const dynamicBlock = "DO $do$BEGIN EXECUTE $x$"

// pad makes some messages of a complete script long without changing what they mean, so that length meets all that scripts do.
func (g *generator) pad() {
	for _, step := range g.script.Steps {
		if !g.script.mayArriveSlowly(step) || step.Slow {
			continue
		}
		for i, m := range step.Messages {
			if !m.takesPadding() || !g.oneIn(6) {
				continue
			}
			bytes := g.length()
			deallocates := m.Kind == query && m.Name != ""
			beginsWithSemicolon := slices.Contains(emptyTexts, m.SQL) && strings.Contains(m.SQL, ";")
			wouldPin := m.Effect&sets != 0 || strings.Contains(m.SQL, dynamicBlock) || beginsWithSemicolon
			needsAnalysis := wouldPin || deallocates || strings.Contains(m.SQL, readPrepared.sql)
			if !needsAnalysis || bytes <= analysedBytes-kiB {
				step.Messages[i].Padding, step.Messages[i].PadsFront = bytes, g.oneIn(2)
			}
		}
	}
}

// takesPadding reports whether the message has SQL, or a first value that is a number and so may be followed by spaces.
func (m Message) takesPadding() bool {
	if m.Kind == bind && len(m.Values) > 0 {
		_, err := strconv.ParseFloat(m.Values[0], 64)
		return err == nil
	}
	return (m.Kind == query || m.Kind == parse) && m.Padding == 0
}

// mayArriveSlowly reports whether a step has the same outcome however long its bytes take. That is not so if its client closes the
// socket at once, or if its second request has to come within lastval_wait.
func (s Script) mayArriveSlowly(step Step) bool {
	if step.Client == outside || !listens(step) {
		return false
	}
	hasSeveralRequests := slices.ContainsFunc(step.Messages[:len(step.Messages)-1], Message.endsBatch)
	return !hasSeveralRequests || step.Contested || !s.readsNumbers()
}

// shownBytes is how much of a text or a line of an answer is printed.
const shownBytes = 400

// abridged is a text for printing. The checksum tells texts apart that differ in the part that is left out.
func abridged(text string) string {
	if len(text) <= shownBytes {
		return text
	}
	return fmt.Sprintf("%s… (%d bytes, checksum %08x)", text[:shownBytes], len(text), crc32.ChecksumIEEE([]byte(text)))
}

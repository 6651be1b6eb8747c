package twins

import (
	"slices"
	"strings"
)

// This file has COPY in both directions. COPY TO STDOUT is a statement like any other. COPY FROM STDIN takes several messages, and
// often several steps.

var copySetup = []string{
	`CREATE TABLE common.cargo (id int, note text)`,
	`CREATE VIEW common.manifest AS SELECT * FROM common.cargo`,
	`CREATE TABLE common.declared (id int, note text)`,
	`CREATE FUNCTION common.declare() RETURNS trigger LANGUAGE plpgsql AS $f$BEGIN
		RAISE NOTICE 'declared %', NEW.id;
		IF NEW.note = 'fail' THEN RAISE 'refused'; END IF;
		RETURN NEW; END$f$`,
	`CREATE TRIGGER at_once BEFORE INSERT ON common.declared FOR EACH ROW WHEN (NEW.note <> 'fail') EXECUTE FUNCTION common.declare()`,
	`CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON common.declared INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION common.declare()`,
}

var copiesOut = []statement{
	shows(`COPY (SELECT * FROM common.cargo ORDER BY id) TO STDOUT`),
	shows(`COPY (SELECT * FROM common.cargo ORDER BY id) TO STDOUT (FORMAT binary)`),
	shows(`COPY (SELECT current_user, current_setting('search_path'), '2026-01-02 03:04+00'::timestamptz) TO STDOUT (FORMAT csv, HEADER)`),
	shows(`COPY (INSERT INTO common.cargo VALUES (0, 'returned') RETURNING *) TO STDOUT`),
	shows(`COPY (SELECT g, rpad('', 900, md5(g::text)) FROM generate_series(1, 100) g) TO STDOUT`),
	shows(`COPY (SELECT 1 / (g - 30), rpad('', 900, md5(g::text)) FROM generate_series(1, 40) g) TO STDOUT`), // fails after 29 rows
	{`COPY (SELECT set_config('work_mem', '6MB', false)) TO STDOUT`, sets, nil},
}

const (
	fromStdin = " FROM STDIN"
	// badRow has too many columns, so it fails whatever part of a row has come before it.
	badRow = "bad\tbad\tbad\n"
)

// addCopies lets the script's clients copy.
func (g *generator) addCopies() {
	g.script.Setup = append(g.script.Setup, copySetup...)
	g.statements = append(g.statements, pick(g, copiesOut))
	g.copyTargets = append(g.copyTargets, writes("common.cargo"), writes("common.cargo"), writes("common.declared"))
	g.moves = append(g.moves, move{10, (*generator).copyOut}, move{22, (*generator).copyIn}, move{2, (*generator).copyTwice},
		move{2, (*generator).copyInVain}, move{2, (*generator).leaveInCopy})
}

func (g *generator) copyOut(c *guess) { g.runStatement(c, pick(g, copiesOut)) }

// beginCopy returns the messages that begin a COPY FROM STDIN, and those that have to follow its CopyDone or CopyFail.
func (g *generator) beginCopy(c *guess, target statement) (begin, after []Message) {
	sql := "COPY " + target.sql + fromStdin
	delete(c.prepared, "")
	if g.oneIn(2) {
		sql = pick(g, []string{"", "", "SELECT 1; "}) + sql + pick(g, []string{"", "", "; SELECT count(*) FROM common.cargo"})
		return []Message{{Kind: query, SQL: sql, Effect: target.effect}}, nil
	}
	name := pick(g, []string{"", g.portalName(0)}) // No other move knows that name.
	begin = []Message{{Kind: parse, Name: name, SQL: sql, Effect: target.effect}, {Kind: bind, Name: name}}
	if g.oneIn(2) {
		begin = append(begin, Message{Kind: describePortal})
	}
	// libpq sends a Sync, which the server ignores if the COPY begins.
	begin = append(begin, Message{Kind: execute}, Message{Kind: pick(g, []Kind{syncs, syncs, flush})})
	if g.oneIn(4) {
		after = extended(`SELECT count(*) FROM common.cargo`, 0)
	}
	return begin, append(after, Message{Kind: syncs})
}

// dropCopy closes the statement of a COPY. Otherwise a later Bind of the unnamed statement could begin one for which nobody sends rows.
func (g *generator) dropCopy(c *guess, begin []Message) {
	if begin[0].Kind == parse {
		g.send(c, Message{Kind: closeStatement, Name: begin[0].Name}, Message{Kind: syncs})
	}
}

// copyRows returns CopyData messages for some rows. A message may end in the middle of a row, or be empty.
func (g *generator) copyRows(c *guess) (messages []Message) {
	for range g.IntN(4) {
		row := strings.Join(g.values(c, writes("", id, []string{"a", "a", "b", "b", "c", "c", "fail"})), "\t") + "\n"
		pieces := []string{row}
		if g.oneIn(4) {
			at := g.IntN(len(row))
			pieces = []string{row[:at], row[at:]}
		}
		for _, piece := range pieces {
			messages = append(messages, Message{Kind: copyData, Data: piece})
		}
	}
	return messages
}

// copyIn runs a COPY FROM STDIN that succeeds, is given up, or meets a bad row.
func (g *generator) copyIn(c *guess) {
	target := pick(g, g.copyTargets)
	begin, after := g.beginCopy(c, target)
	rows := g.copyRows(c)
	if target.sql == "common.cargo" && g.oneIn(4) {
		rows = append(rows, Message{Kind: copyData, Data: g.values(c, writes("", id))[0] + "\t" + filler(g.length()) + "\n"})
	}
	if g.oneIn(4) { // Some clients notice the error at once, and others only after their CopyDone.
		rows = append(rows, Message{Kind: copyData, Data: badRow, FailsCopy: g.oneIn(2)})
	}
	end := Message{Kind: copyDone}
	if g.oneIn(5) {
		end = Message{Kind: copyFail, Data: "the client gives up"}
	}
	g.sendInParts(c, begin, rows, g.copyRows(c), append([]Message{end}, after...))
	g.dropCopy(c, begin)
}

// copyTwice has two COPYs in one Query.
func (g *generator) copyTwice(c *guess) {
	const sql = "COPY common.cargo" + fromStdin + "; COPY common.declared" + fromStdin
	done := []Message{{Kind: copyDone}}
	delete(c.prepared, "")
	g.sendInParts(c, []Message{{Kind: query, SQL: sql, Effect: stores}}, slices.Concat(g.copyRows(c), done, g.copyRows(c), done))
}

// copyInVain sends rows for a COPY that fails before it reads any. The server refuses a missing table in place of
// CopyInResponse, and a view just after it.
func (g *generator) copyInVain(c *guess) {
	table := pick(g, []string{"common.missing", "common.manifest"})
	begin, after := g.beginCopy(c, writes(table))
	for i, m := range begin {
		begin[i].FailsCopy = m.Kind == query || m.Kind == execute
	}
	// No driver sends further statements before it knows whether the server has ignored that Sync. They pin the client (docs/drivers.md).
	if table == "common.manifest" && begin[len(begin)-1].Kind == syncs {
		after = []Message{{Kind: syncs}}
	}
	g.sendInParts(c, begin, slices.Concat(g.copyRows(c), []Message{{Kind: copyDone}}, after))
	g.dropCopy(c, begin)
}

// leaveInCopy ends a session in the middle of a COPY, of which nothing may be stored.
func (g *generator) leaveInCopy(c *guess) {
	begin, _ := g.beginCopy(c, pick(g, g.copyTargets))
	g.sendInParts(c, begin, g.copyRows(c))
	g.send(c).Leave = pick(g, []Leaving{terminates, closes, resets})
	g.present = slices.DeleteFunc(g.present, func(other *guess) bool { return other == c })
}

// sendInParts sends each part in a step of its own, or together with the next. Another client may take a step in between.
func (g *generator) sendInParts(c *guess, parts ...[]Message) {
	var messages []Message
	for _, part := range parts {
		if len(messages) > 0 && len(part) > 0 && !g.oneIn(3) {
			g.send(c, messages...)
			messages = nil
			if other := pick(g, g.present); other != c && g.script.Pool > 1 {
				g.run(other)
			}
		}
		messages = append(messages, part...)
	}
	g.send(c, messages...)
}

// isOfCopy reports whether the message is one that only a COPY FROM STDIN reads. At other times the server ignores it.
func (m Message) isOfCopy() bool {
	return m.Kind == copyData || m.Kind == copyDone || m.Kind == copyFail
}

// breaksCopy reports whether a step would send another request into a COPY, for which the server ends the session.
func breaksCopy(c *client, step Step) bool {
	if c == nil || c.copyBegunBy == "" || len(step.Messages) == 0 {
		return false
	}
	return !step.Messages[0].isOfCopy() && step.Messages[0].Kind != syncs
}

// abandonCopy ends the client's COPY FROM STDIN, if it has one.
func (c *client) abandonCopy() error {
	if c.copyBegunBy == "" {
		return nil
	}
	_, err := c.exchange(Message{Kind: copyFail, Data: "the session ends"})
	return err
}

package twins

import (
	"fmt"
	"slices"
)

// parsesFirst sends a batch that has all its Parses in front, and then the Binds and Executes of these statements. A reader
// that remembers only the last Parse is wrong about what such a batch runs.
func (g *generator) parsesFirst(c *guess) {
	statements := make([]statement, 2+g.IntN(3))
	for i := range statements {
		statements[i] = g.statement()
		if !g.calm && g.oneIn(10) {
			statements[i] = statement{sql: g.setting(c), effect: sets}
		}
	}
	g.sendParsesFirst(g.orNewClient(c), statements)
}

// orNewClient often returns a new client in place of c. Fencepost knows least about the statements of a client that has
// prepared none yet.
func (g *generator) orNewClient(c *guess) *guess {
	if c.inBlock || len(g.present) > 4 || g.oneIn(2) {
		return c
	}
	return g.newClient()
}

// sendParsesFirst sends such a batch for up to four statements. One of them may be the unnamed one.
func (g *generator) sendParsesFirst(c *guess, statements []statement) {
	used := shuffled(g, append([]string{""}, names...))[:len(statements)]
	var messages []Message
	for i, s := range statements {
		messages = append(messages, g.parseStatement(c, used[i], s)...)
	}
	if g.oneIn(2) {
		used = shuffled(g, used)
	}
	if g.oneIn(6) { // one statement runs twice
		used = append(used, pick(g, used))
	}
	if g.oneIn(3) {
		messages = append(messages, g.bindAllThenExecute(c, used)...)
	} else {
		messages = append(messages, g.bindAndExecuteInTurn(c, used)...)
	}
	g.batch(c, messages...)
}

// bindAndExecuteInTurn executes each statement before it binds the next.
func (g *generator) bindAndExecuteInTurn(c *guess, statementNames []string) (messages []Message) {
	for i, name := range statementNames {
		portal := ""
		if g.oneIn(3) {
			portal = g.portalName(i)
		}
		messages = append(messages, g.bindTo(c, name, portal), Message{Kind: execute, Portal: portal})
	}
	return messages
}

// bindAllThenExecute binds each statement to a portal of its own, and then executes the portals in any order.
func (g *generator) bindAllThenExecute(c *guess, statementNames []string) (messages []Message) {
	var portals []string
	unnamed := g.IntN(2 * len(statementNames)) // half of the batches have no unnamed portal
	for i, name := range statementNames {
		portal := g.portalName(i)
		if i == unnamed {
			portal = ""
		}
		portals = append(portals, portal)
		messages = append(messages, g.bindTo(c, name, portal))
	}
	for _, portal := range shuffled(g, portals) {
		if g.oneIn(4) {
			messages = append(messages, Message{Kind: describePortal, Portal: portal})
		}
		messages = append(messages, Message{Kind: execute, Portal: portal})
	}
	return messages
}

// repeatUnnamed runs one text several times as the unnamed statement, as most drivers do. With prepare_unnamed, Fencepost
// leaves out a Parse only if the text has come before. DDL may come before the last run.
func (g *generator) repeatUnnamed(c *guess) {
	s := g.statement()
	send := func() {
		c.prepared[""] = s
		g.batch(c, Message{Kind: parse, SQL: s.sql, Effect: s.effect}, g.bindTo(c, "", ""), Message{Kind: execute})
	}
	for range 2 + g.IntN(3) {
		send()
	}
	if g.oneIn(2) {
		g.migrate(c)
		send()
	}
}

// runStatement runs a given statement, as a Query or with a Parse.
func (g *generator) runStatement(c *guess, s statement) {
	if g.oneIn(2) {
		g.send(c, g.asQuery(c, s))
		return
	}
	name := g.name()
	messages := g.parseStatement(c, name, s)
	g.batch(c, append(messages, g.bindTo(c, name, ""), Message{Kind: execute})...)
}

// bindTo binds a statement that the client has prepared to a portal.
func (g *generator) bindTo(c *guess, name, portal string) Message {
	return Message{Kind: bind, Name: name, Portal: portal, Values: g.values(c, c.prepared[name])}
}

// portalName returns a name for the nth portal of the next step, which no other portal of the script has.
func (g *generator) portalName(n int) string { return fmt.Sprintf("p%d_%d", len(g.script.Steps), n) }

// shuffled returns a copy of a list in random order.
func shuffled[T any](g *generator, list []T) []T {
	list = slices.Clone(list)
	g.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

package twins

import "slices"

// emptyTexts are what drivers and pools send to check a connection.
var emptyTexts = []string{"", "", ";", " ; ;\n", "-- ping", "/* ping */", "/* ping */;"}

// pingName is the named statement that no other move prepares, so that it lasts as in a driver's cache.
const pingName = "ping"

// ping checks the connection, inside or outside of a transaction: mostly by itself, or else among other messages.
func (g *generator) ping(c *guess) {
	switch g.IntN(10) {
	case 0: // Its answer must not pass that of an earlier request.
		g.send(c, slices.Concat(g.use(c), []Message{{Kind: syncs}}, g.pingRequest(c))...)
	case 1:
		g.markAsPing(g.send(c, slices.Concat(g.pingRequest(c), g.use(c), []Message{{Kind: syncs}})...))
	case 2:
		g.batch(c, slices.Concat(g.use(c), g.emptyStatement(c), g.use(c))...)
	case 3: // It ends a batch that is open, and so commits it.
		g.send(c, append(g.use(c), Message{Kind: flush})...)
		g.batch(c, g.emptyStatement(c)...)
	case 4: // Some pings drop or replace the unnamed statement, and others leave it.
		g.batch(c, g.parse(c, "")...)
		rebind := g.bindTo(c, "", "")
		g.sendPing(c)
		g.batch(c, rebind, Message{Kind: execute})
	case 5: // asyncpg awaits the description before it binds.
		g.markAsPing(g.send(c, append(g.parseStatement(c, pingName, shows(";")), Message{Kind: flush})...))
		g.markAsPing(g.send(c, Message{Kind: bind, Name: pingName}, Message{Kind: execute}, Message{Kind: syncs}))
	default:
		for range 1 + g.IntN(3) {
			g.sendPing(c)
		}
	}
}

func (g *generator) sendPing(c *guess) { g.markAsPing(g.send(c, g.pingRequest(c)...)) }

func (g *generator) markAsPing(step *Step) {
	step.BeginsWithPing = true
	step.Crowded = !g.oneIn(3)
}

// pingRequest is a whole request that runs nothing.
func (g *generator) pingRequest(c *guess) []Message {
	switch g.IntN(6) {
	case 0:
		return []Message{{Kind: syncs}}
	case 1, 2:
		return []Message{g.asQuery(c, shows(pick(g, emptyTexts)))}
	}
	return append(g.emptyStatement(c), Message{Kind: syncs})
}

// emptyStatement runs an empty text in the extended protocol. It may also prepare it, or only prepare it.
func (g *generator) emptyStatement(c *guess) (messages []Message) {
	name := pick(g, []string{"", "", pingName, pingName, g.name()})
	known, has := c.prepared[name]
	isPrepared := has && slices.Contains(emptyTexts, known.sql)
	if !isPrepared || g.oneIn(4) {
		messages = g.parseStatement(c, name, shows(pick(g, emptyTexts)))
		if g.oneIn(6) {
			return messages
		}
	}
	messages = append(messages, Message{Kind: bind, Name: name})
	if g.oneIn(2) {
		messages = append(messages, Message{Kind: describePortal})
	}
	return append(messages, Message{Kind: execute, Rows: uint32(g.IntN(2))}) // pgjdbc asks for one row.
}

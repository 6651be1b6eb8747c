package twins

import (
	"slices"
	"strings"
)

// This file is about currval() and lastval() in a later statement than the one that called nextval(). Their values stay on
// the server connection, so a client can lose them between two transactions.

var (
	insertWithSerial = statement{`INSERT INTO common.invoice (id) VALUES ($1)`, calls | stores, [][]string{id}}
	selectLastval    = shows(`SELECT lastval()`)

	nextvalCallers = []statement{
		insertWithSerial,
		{`INSERT INTO common.invoice (id) VALUES ($1) RETURNING n`, calls | stores, [][]string{id}},
		{`SELECT nextval('common.ticket')`, calls | stores, nil},
	}
	numberReaders = []statement{
		selectLastval,
		selectLastval,
		shows(`SELECT currval('common.invoice_n_seq')`),
		shows(`SELECT currval('common.ticket')`),
		writes(`INSERT INTO common.item VALUES ($1, currval('common.invoice_n_seq'))`, id),
	}
)

var lastNumbers = subject{
	code: true,
	setup: []string{
		`CREATE TABLE common.invoice (id int, n serial)`,
		`CREATE TABLE common.item (id int, invoice bigint)`,
		`CREATE SEQUENCE common.ticket START 500`,
	},
	statements: slices.Concat(nextvalCallers, numberReaders),
	changes: [][]string{
		{`ALTER SEQUENCE common.ticket INCREMENT 5`},
		{`ALTER TABLE common.item ADD n serial`},
	},
	moves: []move{
		{12, (*generator).readNumberInOneBatch},
		{8, (*generator).readNumberLater},
		{4, (*generator).readNumberAtOnce},
	},
}

// readNumberInOneBatch calls nextval() and reads the number in a batch that has its Parses in front.
func (g *generator) readNumberInOneBatch(c *guess) {
	statements := []statement{pick(g, nextvalCallers), pick(g, numberReaders)}
	for range g.IntN(3) {
		statements = append(statements, pick(g, []statement{shows(`SELECT 1`), g.statement()}))
	}
	g.sendParsesFirst(g.orNewClient(c), statements)
}

// readNumberLater calls nextval() in one step and reads the number in another. A second client may call it between them.
func (g *generator) readNumberLater(c *guess) {
	g.runStatement(c, pick(g, nextvalCallers))
	if g.oneIn(2) {
		g.runStatement(g.next(), pick(g, nextvalCallers))
	}
	g.runStatement(c, pick(g, numberReaders))
}

// readNumberAtOnce does what PDO's lastInsertId() does. It has to succeed although other clients want the server connection.
func (g *generator) readNumberAtOnce(c *guess) {
	g.send(c, g.asQuery(c, insertWithSerial), g.asQuery(c, selectLastval)).Contested = true
}

// numbersAreLost reports whether the direct session has to forget its currval() and lastval() before a step.
func (r *replay) numbersAreLost(i int, c *client) bool {
	if c.holds() || !r.readsNumbers() || !r.mayChangeConnection(i) {
		return false
	}
	return r.happens(event{kind: lostNumbers, step: i}, r.missesNumber(i))
}

// numbersAreLostWithinStep is numbersAreLost between two transactions of one write. The second may get another server
// connection of the pool, unless the first has called nextval(): then the second is in time for lastval_wait.
func (r *replay) numbersAreLostWithinStep(at place, c *client) bool {
	followsTransaction := at.message > 0 && !c.holds()
	if !followsTransaction || !r.readsNumbers() || !r.hasChoiceOfConnections(r.Steps[at.step].Client) {
		return false
	}
	hasCalledNextval := slices.ContainsFunc(r.history, func(ran ranText) bool {
		return ran.step == at.step && (strings.Contains(ran.sql, "nextval(") || strings.Contains(ran.sql, "INTO common.invoice"))
	})
	return !hasCalledNextval && r.happens(event{kind: lostNumbers, step: at.step, message: at.message}, false)
}

// hasChoiceOfConnections reports whether a client's transactions can run on different server connections. Even a pool of one replaces its
// connection when a client begins or ceases to need one that has logged in with its startup settings.
func (r *record) hasChoiceOfConnections(who int) bool {
	return r.hasSeveralConnections() || who != outside && r.Logins[who] != plainLogin
}

// readsNumbers reports whether the script has the subject lastNumbers.
func (s Script) readsNumbers() bool { return slices.Contains(s.Setup, lastNumbers.setup[0]) }

// mayChangeConnection reports whether, between a client's previous step and step i, the client may have got another server
// connection, or its server connection may have been reset or have served another client.
func (r *record) mayChangeConnection(i int) bool {
	who := r.Steps[i].Client
	previous := i - 1
	for previous >= 0 && r.Steps[previous].Client != who {
		previous--
	}
	if who == outside || previous < 0 {
		return false
	}
	if r.hasChoiceOfConnections(who) || r.hasStandby || r.resetsAlways {
		return true
	}
	if r.Steps[previous].Contested { // its rivals have had the connection since
		return true
	}
	// With defer_begin the transaction gets its server connection only at the client's next step.
	last := i
	if r.defersBegin && isBegin(r.Steps[i]) {
		last = r.nextStepOf(who, i)
	}
	for _, step := range r.Steps[previous+1 : min(last+1, len(r.Steps))] {
		isOtherClient := step.Client != who && step.Client != outside
		if isOtherClient || step.Crowded {
			return true
		}
	}
	return false
}

func isBegin(step Step) bool {
	return len(step.Messages) > 0 && slices.Contains(beginnings, step.Messages[0].SQL)
}

// nextStepOf returns the index of a client's first step after step i, or the number of steps if there is none.
func (r *record) nextStepOf(who, i int) int {
	next := i + 1
	for next < len(r.Steps) && r.Steps[next].Client != who {
		next++
	}
	return next
}

// missesNumber reports whether the client of step i got 55000 through Fencepost, in that step or before it was idle again.
func (r *record) missesNumber(i int) bool {
	for who := r.Steps[i].Client; i < len(r.Steps); i = r.nextStepOf(who, i) {
		isIdle := false
		for _, line := range slices.Concat(r.seen[i]...) {
			if strings.HasPrefix(line, "ERROR 55000") {
				return true
			}
			if strings.HasPrefix(line, "ready ") {
				isIdle = line == "ready I"
			}
		}
		if isIdle {
			break
		}
	}
	return false
}

// discardSequences makes an idle session forget its currval() and lastval().
func discardSequences(c *client) error {
	if _, err := aside(c, "DISCARD SEQUENCES"); err != nil {
		return err
	}
	_, err := c.exchange(Message{Kind: syncs})
	return err
}

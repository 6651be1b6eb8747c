package twins

import (
	"maps"
	"slices"
	"strings"
)

// ledger is what a session has, as far as its messages and their answers show.
type ledger struct {
	statements  map[string]*prepared
	status      byte   // of the last ReadyForQuery
	midBatch    bool   // messages have followed it
	pending     Effect // of all that the present transaction has begun to run
	touched     Effect // of the transactions that the present step has been part of
	mayBePinned bool

	portals     map[string]string // the text of each portal's statement
	transaction []string          // the texts that the present transaction has begun to run
}

// prepared is a statement of a session.
type prepared struct {
	Message        // its Parse
	step    int    // of the Parse
	first   answer // to a Describe right behind the Parse; only direct runs ask
}

func newLedger() ledger {
	return ledger{statements: map[string]*prepared{}, portals: map[string]string{}, status: 'I'}
}

// textOf returns the text that a Query or an Execute runs, or that a Bind binds. For other messages it returns "".
func (l *ledger) textOf(m Message) string {
	switch {
	case m.Kind == query:
		return m.SQL
	case m.Kind == execute:
		return l.portals[m.Portal]
	case m.Kind == bind && l.statements[m.Name] != nil:
		return l.statements[m.Name].SQL
	}
	return ""
}

// holds reports whether the session is in a transaction, and so needs its server connection and may have locks.
func (l *ledger) holds() bool { return l.status != 'I' || l.midBatch }

// mayKeepConnection reports whether the session has a reason to keep its server connection.
func (l *ledger) mayKeepConnection() bool { return l.holds() || l.mayBePinned }

// effect is what a message may set off.
func (l *ledger) effect(m Message) Effect {
	if s := l.statements[m.Name]; s != nil && m.Kind == bind {
		return s.Effect
	}
	return m.Effect
}

// note enters a message of a step and its answer.
func (l *ledger) note(step int, m Message, a answer) {
	l.midBatch = l.midBatch || m.Kind != flush && !m.isOfCopy()
	if a.lines == nil { // skipped
		return
	}
	if m.Kind != parse {
		l.pending |= l.effect(m)
	}
	l.touched |= l.pending
	if l.effect(m)&pins != 0 {
		l.mayBePinned = true
	}
	if slices.Contains(a.tags, "DISCARD ALL") {
		l.mayBePinned = false
	}
	switch m.Kind {
	case bind:
		l.portals[m.Portal] = l.textOf(m)
	case query, execute:
		l.transaction = append(l.transaction, l.textOf(m))
	}
	if m.Kind == query || m.Kind == parse && m.Name == "" {
		delete(l.statements, "")
	}
	switch {
	case slices.Contains(a.tags, "DEALLOCATE ALL"), slices.Contains(a.tags, "DISCARD ALL"):
		maps.DeleteFunc(l.statements, func(name string, _ *prepared) bool { return name != "" })
	case a.ok && m.Kind == parse:
		l.statements[m.Name] = &prepared{Message: m, step: step}
	case a.ok && m.Kind == closeStatement:
		delete(l.statements, m.Name)
	case m.Kind == query:
		l.noteDeallocations(strings.Fields(m.Name), a.tags)
	}
	if a.status != 0 {
		l.status, l.midBatch = a.status, false
	}
	if a.status == 'I' {
		l.pending = 0
		l.transaction = nil
	}
}

// noteDeallocations takes the names in a Query's DEALLOCATE statements, and the tags of the statements that have succeeded.
func (l *ledger) noteDeallocations(dropped, tags []string) {
	for _, tag := range tags {
		if tag == "DEALLOCATE" && len(dropped) > 0 {
			delete(l.statements, dropped[0])
			dropped = dropped[1:]
		}
	}
}

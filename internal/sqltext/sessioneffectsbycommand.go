package sqltext

import "strings"

// sessionNeutralCommands are the first words of statements that do not change a session themselves. The functions that such statements call
// are still analyzed.
var sessionNeutralCommands = wordSet(`select insert update delete merge with values table begin start commit end rollback abort savepoint
	release show fetch move notify lock truncate vacuum analyze analyse checkpoint reindex cluster comment grant revoke refresh explain
	copy import security reassign alter repack wait`)

// analyzeStatement consumes the statement that begins with head, including its semicolon, and records what it may do to the session.
// mayChangeCatalog is set if the statement's first words give it the trait MayChangeCatalog.
func (r *analyzer) analyzeStatement(head Token, mayChangeCatalog bool) {
	if mayChangeCatalog {
		r.Effects |= AffectsParsing // a name in a later text may stand for something else
		r.findDDLTargets(head)
	}
	if ahead := r.Lexer; r.Is(head, "show") && ahead.ConsumeNameIsFencepostReads(head) {
		r.traits |= UsesReadsOption
	}
	switch {
	case head.Char == '(', r.isInWordSet(head, sessionNeutralCommands):
		r.scanCalls(head, head)
		return
	case r.Is(head, "set", "reset"):
		r.analyzeSet(head)
	case r.Is(head, "discard"):
		r.Effects |= MayUnpinSession | AffectsParsing
		if r.Is(r.Peek(), "all") {
			r.Effects |= ResetsAll | DeallocatesAll
			r.traits |= RestoresLoginSettings
		}
	case r.Is(head, "listen", "unlisten"):
		r.analyzeListen(head)
		return
	case r.Is(head, "create"):
		r.Effects |= MayPinSession
		if createsLastingTempObject(r.Lexer) {
			r.Effects |= PinsSession | CreatesTempObject
		}
	case r.Is(head, "drop", "close"):
		r.Effects |= MayUnpinSession
	case r.Is(head, "deallocate"):
		r.analyzeDeallocate()
	case r.Is(head, "prepare") && !r.Is(r.Peek(), "transaction"):
		r.Effects |= MayPinSession | PinsSession | RunsSQLPrepare
		for !r.nextAndVisit().EndsStatement() { // the statement's name may be followed by types, which look like a call
		}
		return
	case r.Is(head, "declare", "prepare"): // scanCalls looks for WITH HOLD
	case r.Is(head, "load"):
		r.analyzeLoad()
	case r.Is(head, "do"):
		r.Effects |= RunsUnseenCode | MayPinSession
		for t := r.nextAndVisit(); !t.EndsStatement(); t = r.nextAndVisit() {
			r.analyzeDoBody(r.AppendUnquoted(nil, t), true)
		}
		return
	case r.Is(head, "call"):
		r.Effects |= CallsUserCode
	case r.Is(head, "execute"):
		r.analyzeExecute()
	default: // an unknown command
		r.Effects |= RunsUnseenCode | MayPinSession
	}
	r.scanCalls(head, Token{})
}

// SharedStatementPrefix begins the names under which servers know the prepared statements that clients share.
const SharedStatementPrefix = "fencepost_"

// analyzeLoad records the library that a LOAD names, without consuming its token. A SessionReport can name only one library. A second LOAD
// therefore counts as session state that no query shows, and that only closing the connection removes.
func (r *analyzer) analyzeLoad() {
	if r.MayHaveEffect(LoadsLibrary) {
		r.Effects |= LeavesInvisibleState | LeavesPermanentState
	}
	r.Effects |= LoadsLibrary
	r.LoadedLibrary = string(r.AppendUnquoted(nil, r.Peek()))
}

// analyzeExecute records the effects of an EXECUTE, and looks ahead for the name of the prepared statement.
func (r *analyzer) analyzeExecute() {
	r.Effects |= RunsUnseenCode | MayPinSession
	if name := r.Peek(); name.IsName() {
		r.ExecutedName = r.Identifier(name)
	}
}

// analyzeDeallocate looks ahead for the prepared statements that a DEALLOCATE drops, and records them.
func (r *analyzer) analyzeDeallocate() {
	l := r.Lexer
	name := l.Next()
	if l.Is(name, "prepare") && l.Peek().IsName() {
		name = l.Next()
	}
	r.Effects |= MayUnpinSession
	if l.Is(name, "all") {
		r.Effects |= DeallocatesAll
	} else if name.IsName() && l.Next().EndsStatement() {
		dropped := l.Identifier(name)
		r.DeallocatedNames = append(r.DeallocatedNames, dropped)
		if strings.HasPrefix(dropped, SharedStatementPrefix) {
			r.Effects |= MayPinSession // this causes an inspection, which counts the shared statements
		}
	}
}

// createsLastingTempObject reports whether a CREATE makes a temporary object that outlives its transaction. l must be positioned after the
// word CREATE.
func createsLastingTempObject(l Lexer) bool {
	t := l.Next()
	if l.Is(t, "local", "global") {
		t = l.Next()
	}
	if !l.Is(t, "temp", "temporary") {
		return false
	}
	for last := t; !t.EndsStatement(); last, t = t, l.Next() {
		if l.Is(t, "drop") && l.Is(last, "commit") {
			return false
		}
	}
	return true
}

// analyzeListen reads the channel of a LISTEN or UNLISTEN.
func (r *analyzer) analyzeListen(head Token) {
	c := ListenCommand{Unlisten: r.Is(head, "unlisten"), Start: head.Start}
	t := r.Next()
	if t.IsName() {
		c.Channel = r.Identifier(t)
	} else if !c.Unlisten || t.Char != '*' {
		r.Ambiguous = true
	}
	for !r.Next().EndsStatement() {
		r.Ambiguous = true // no server accepts further tokens
	}
	c.End = r.pos
	r.Effects |= Listens
	r.ListenCommands = append(r.ListenCommands, c)
}

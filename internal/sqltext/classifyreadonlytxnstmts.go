package sqltext

import (
	"bytes"
	"strconv"
)

// ReadOnlyTxnStep describes one statement of a READ ONLY transaction, for a caller that may have to continue the transaction on another
// server.
type ReadOnlyTxnStep struct {
	Kind StepKind
	// Text is the statement without its semicolon.
	Text []byte
	// Isolation is the level that a BEGIN or SET TRANSACTION names.
	Isolation Isolation
}

// StepKind classifies a ReadOnlyTxnStep by the state that it leaves in its transaction.
type StepKind uint8

// The values of StepKind. Replaying a BeginStep, SetStep or SetConfigStep on another server creates the same state there.
const (
	OtherStep     StepKind = iota // anything else, and all that is not certain
	BeginStep                     // BEGIN or START TRANSACTION
	SetStep                       // SET LOCAL of a setting that can be replayed, or a SET TRANSACTION that a standby accepts
	SetConfigStep                 // a SELECT of nothing but set_config(name, value, true), with strings or parameters
	ReadStep                      // any other SELECT, VALUES, TABLE or WITH; package catalog decides whether a standby may run it
	EndStep                       // COMMIT or ROLLBACK, without AND CHAIN
)

// IsSingleReadStep reports whether a text with the facts f is certainly a single ReadStep. It costs far less than NextReadOnlyTxnStep.
func IsSingleReadStep(text []byte, f Facts) bool {
	return f.Kind == KindSelect && !containsFourLetters(text, "conf")
}

// NextReadOnlyTxnStep reads the next statement. found is false if no statement is left. The callback returns the value of $n, or nil if the
// value is not known. Pass a nil callback for a text that is only being prepared.
func (l *Lexer) NextReadOnlyTxnStep(parameter func(n int) []byte) (step ReadOnlyTxnStep, found bool) {
	head := l.nextStatementStart()
	if head.Class == EndOfText {
		return step, false
	}
	afterHead := *l
	end := head.End
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		end = t.End
	}
	step.Text = l.text[head.Start:end]
	kind := classifyStatement(afterHead, head).Kind

	switch {
	case l.Ambiguous: // The statement may end elsewhere, so the step takes the whole rest.
		step.Text = l.text[head.Start:]
		*l = Lexer{}
		if kind == KindSelect {
			step.Kind = ReadStep
		}
	case kind == KindCommit, kind == KindRollback:
		step.Kind = EndStep
	case kind == KindBegin:
		beginning, isValid := ParseBegin(step.Text)
		if isValid {
			step.Kind = BeginStep
			step.Isolation = beginning.Isolation
		}
	case l.Is(head, "set"):
		step.Kind, step.Isolation = afterHead.classifySetStep(head)
	case l.Is(head, "select") && afterHead.isOnlyLocalSetConfigs(parameter):
		step.Kind = SetConfigStep
	case kind == KindSelect:
		step.Kind = ReadStep
	}
	return step, true
}

// AppendSettingNames appends the names of the settings to which a SetStep or SetConfigStep gives a value. Each name is followed by a zero
// byte. The callback returns the value of $n, as for NextReadOnlyTxnStep. A call of set_config whose value is NULL or not known adds no name.
func (s ReadOnlyTxnStep) AppendSettingNames(names []byte, parameter func(n int) []byte) []byte {
	var buffer NameBuffer
	l := NewLexer(s.Text)
	if s.Kind == SetStep {
		names = append(names, l.ParseAssignment(l.Next(), buffer[:0]).Name...)
		return append(names, 0)
	}
	argument := func() (value []byte, isNull bool) {
		t := l.readConstant(0)
		l.Next() // This is the comma.
		if t.Class == String {
			return l.AppendUnquoted(buffer[:0], t), false
		}
		if parameter != nil && t.Class == Parameter {
			n, _ := strconv.Atoi(string(l.Bytes(t)[1:]))
			value = parameter(n)
		}
		return value, value == nil
	}
	for t := l.Next(); t.Class != EndOfText; t = l.Next() {
		if !l.IsNamed(t, "set_config") || l.Next().Char != '(' {
			continue
		}
		start := len(names)
		name, _ := argument()
		names = append(append(names, name...), 0)
		LowerInPlace(names[start:])
		if _, isNull := argument(); isNull {
			names = names[:start]
		}
	}
	return names
}

// classifySetStep reads the rest of a SET statement. It returns the statement's StepKind, and the isolation level if the statement names
// one.
func (l *Lexer) classifySetStep(head Token) (StepKind, Isolation) {
	var buffer NameBuffer
	assignment := l.ParseAssignment(head, buffer[:0])
	if string(assignment.Name) == "transaction" {
		return l.classifySetTransaction()
	}
	if assignment.Local && !assignment.IsReset && isReplayableSetting(assignment.Name) {
		return SetStep, DefaultIsolation
	}
	return OtherStep, DefaultIsolation
}

// classifySetTransaction reads the modes of a SET TRANSACTION. It returns SetStep and the isolation level if a standby accepts them all,
// and OtherStep otherwise.
func (l *Lexer) classifySetTransaction() (StepKind, Isolation) {
	isolation := DefaultIsolation
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		switch {
		case l.Is(t, "committed", "uncommitted"):
			isolation = ReadCommitted
		case l.Is(t, "repeatable"):
			isolation = RepeatableRead
		case t.Char != ',' && !l.Is(t, "read", "only", "isolation", "level"):
			return OtherStep, DefaultIsolation
		}
	}
	return SetStep, isolation
}

// isReplayableSetting reports whether a transaction-local change of a setting can be replayed on another server. That excludes the settings
// that change the kind of transaction, outlast the transaction, or change how its statements are tokenized. name must be in lower case.
func isReplayableSetting(name []byte) bool {
	switch string(name) {
	case "", "seed", "characteristics", "session_authorization", "client_encoding", "standard_conforming_strings", "backslash_quote":
		return false
	}
	return !bytes.HasPrefix(bytes.TrimPrefix(name, []byte("default_")), []byte("transaction_"))
}

// isOnlyLocalSetConfigs reads the rest of a SELECT, and reports whether the statement is a SetConfigStep.
func (l *Lexer) isOnlyLocalSetConfigs(parameter func(n int) []byte) bool {
	for l.readLocalSetConfig(parameter) {
		t := l.Next()
		if l.Is(t, "as") && l.Next().IsName() {
			t = l.Next()
		}
		if t.Char != ',' {
			return t.EndsStatement()
		}
	}
	return false
}

// readLocalSetConfig reads one item of a select list, and reports whether it is a call of set_config that a SetConfigStep may contain.
func (l *Lexer) readLocalSetConfig(parameter func(n int) []byte) bool {
	if !l.IsNamed(l.nextAfterPgCatalog(), "set_config") || l.Next().Char != '(' {
		return false
	}
	var buffer NameBuffer
	assignment := l.PeekSetConfig(buffer[:0])
	for range 2 { // the name and the value
		class := l.readConstant(0).Class
		if class != String && class != Parameter || l.Next().Char != ',' {
			return false
		}
	}
	if !l.isTrue(l.readConstant(0)) || l.Next().Char != ')' {
		return false
	}
	if assignment.NameParam == 0 {
		return isReplayableSetting(assignment.Name)
	}
	return parameter == nil || isReplayableSetting(LowerInPlace(buffer[:copy(buffer[:], parameter(assignment.NameParam))]))
}

// MentionsRelativeTime reports whether p contains a word, such as 'now', that PostgreSQL reads as a date or time relative to the start of
// the transaction. p may be SQL or the values of parameters.
func MentionsRelativeTime(p []byte) bool {
	for at := 0; at < len(p); at++ {
		start := at
		for at < len(p) && lowerByte(p[at])-'a' < 26 {
			at++
		}
		for _, special := range [...]string{"now", "today", "tomorrow", "yesterday"} {
			if equalsLower(p[start:at], special) {
				return true
			}
		}
	}
	return false
}

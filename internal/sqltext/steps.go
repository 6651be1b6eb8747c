package sqltext

import (
	"bytes"
	"strconv"
)

// Step is one statement of a READ ONLY transaction, for whoever may have to continue that transaction on another server.
type Step struct {
	Kind StepKind
	// Text is the statement without its semicolon.
	Text []byte
	// Isolation is the level that a BEGIN or SET TRANSACTION names.
	Isolation Isolation
}

// StepKind says what a statement leaves in its transaction.
type StepKind uint8

// The kinds. Running a BeginStep, SetStep or SetConfigStep again on another server leaves the same there.
const (
	OtherStep     StepKind = iota // anything else, and all that is not certain
	BeginStep                     // BEGIN or START TRANSACTION
	SetStep                       // SET LOCAL, or a SET TRANSACTION that a standby accepts
	SetConfigStep                 // a SELECT of nothing but set_config(name, value, true), with strings or parameters
	ReadStep                      // any other SELECT, VALUES, TABLE or WITH, which the catalog must judge
	EndStep                       // COMMIT or ROLLBACK, without AND CHAIN
)

// IsOneReadStep reports whether a text with the facts f is certainly a single ReadStep. It costs far less than NextStep.
func IsOneReadStep(text []byte, f Facts) bool { return f.Kind == Select && !contains(text, "conf") }

// NextStep reads the next statement, and reports false if there is none. parameter returns the value of $n, or nil if that is not
// known. It is itself nil for a text that is only prepared.
func (l *Lexer) NextStep(parameter func(n int) []byte) (step Step, found bool) {
	head := l.nextHead()
	if head.Class == End {
		return step, false
	}
	afterHead := *l
	end := head.End
	for t := l.Next(); !t.Ends(); t = l.Next() {
		end = t.End
	}
	step.Text = l.text[head.Start:end]
	kind := classify(afterHead, head).Kind

	switch {
	case l.Unsure: // The statement may end elsewhere, so the step takes the whole rest.
		step.Text = l.text[head.Start:]
		*l = Lexer{}
		if kind == Select {
			step.Kind = ReadStep
		}
	case kind == Commit, kind == Rollback:
		step.Kind = EndStep
	case kind == Begin:
		beginning, isValid := ReadBegin(step.Text)
		if isValid {
			step.Kind = BeginStep
			step.Isolation = beginning.Isolation
		}
	case l.Is(head, "set"):
		step.Kind, step.Isolation = afterHead.setStep(head)
	case l.Is(head, "select") && afterHead.onlySetsLocally(parameter):
		step.Kind = SetConfigStep
	case kind == Select:
		step.Kind = ReadStep
	}
	return step, true
}

// AppendAssigned appends the names of the settings to which a SetStep or SetConfigStep gives a value, each with a zero byte after it.
// parameter is that of NextStep.
func (s Step) AppendAssigned(names []byte, parameter func(n int) []byte) []byte {
	var buffer NameBuffer
	l := Lex(s.Text)
	if s.Kind == SetStep {
		names = append(names, l.Assignment(l.Next(), buffer[:0]).Name...)
		return append(names, 0)
	}
	argument := func() (value []byte, isNull bool) {
		t := l.constant(0)
		l.Next() // This is the comma.
		if t.Class == String {
			return l.AppendValue(buffer[:0], t), false
		}
		if parameter != nil && t.Class == Parameter {
			n, _ := strconv.Atoi(string(l.Bytes(t)[1:]))
			value = parameter(n)
		}
		return value, value == nil
	}
	for t := l.Next(); t.Class != End; t = l.Next() {
		if !l.Spells(t, "set_config") || l.Next().Sign != '(' {
			continue
		}
		start := len(names)
		name, _ := argument()
		names = append(append(names, name...), 0)
		Lower(names[start:])
		if _, isNull := argument(); isNull {
			names = names[:start]
		}
	}
	return names
}

// setStep reads what follows SET.
func (l *Lexer) setStep(head Token) (StepKind, Isolation) {
	var buffer NameBuffer
	assignment := l.Assignment(head, buffer[:0])
	if string(assignment.Name) == "transaction" {
		return l.setTransactionStep()
	}
	if assignment.Local && !assignment.Back && canBeSetAgain(assignment.Name) {
		return SetStep, DefaultIsolation
	}
	return OtherStep, DefaultIsolation
}

// setTransactionStep reads the modes of a SET TRANSACTION.
func (l *Lexer) setTransactionStep() (StepKind, Isolation) {
	isolation := DefaultIsolation
	for t := l.Next(); !t.Ends(); t = l.Next() {
		switch {
		case l.Is(t, "committed", "uncommitted"):
			isolation = ReadCommitted
		case l.Is(t, "repeatable"):
			isolation = RepeatableRead
		case t.Sign != ',' && !l.Is(t, "read", "only", "isolation", "level"):
			return OtherStep, DefaultIsolation
		}
	}
	return SetStep, isolation
}

// canBeSetAgain reports false for settings that change the kind of the transaction, outlast it, or change how its texts are read.
// The name is in lower case.
func canBeSetAgain(name []byte) bool {
	switch string(name) {
	case "", "seed", "characteristics", "session_authorization", "client_encoding", "standard_conforming_strings", "backslash_quote":
		return false
	}
	return !bytes.HasPrefix(bytes.TrimPrefix(name, []byte("default_")), []byte("transaction_"))
}

// onlySetsLocally reads what follows SELECT, and reports whether that makes a SetConfigStep.
func (l *Lexer) onlySetsLocally(parameter func(n int) []byte) bool {
	for l.setsLocally(parameter) {
		t := l.Next()
		if l.Is(t, "as") && l.Next().IsName() {
			t = l.Next()
		}
		if t.Sign != ',' {
			return t.Ends()
		}
	}
	return false
}

// setsLocally reads one call of such a step.
func (l *Lexer) setsLocally(parameter func(n int) []byte) bool {
	if !l.Spells(l.builtinName(), "set_config") || l.Next().Sign != '(' {
		return false
	}
	var buffer NameBuffer
	assignment := l.SetConfig(buffer[:0])
	for range 2 { // the name and the value
		class := l.constant(0).Class
		if class != String && class != Parameter || l.Next().Sign != ',' {
			return false
		}
	}
	if !l.isTrue(l.constant(0)) || l.Next().Sign != ')' {
		return false
	}
	if assignment.Parameter == 0 {
		return canBeSetAgain(assignment.Name)
	}
	return parameter == nil || canBeSetAgain(Lower(buffer[:copy(buffer[:], parameter(assignment.Parameter))]))
}

// MayNameTransactionTime reports whether some bytes have one of the words that PostgreSQL reads as a date or time relative to the start
// of the transaction, such as 'now'. They may be SQL or the values of parameters.
func MayNameTransactionTime(p []byte) bool {
	for at := 0; at < len(p); at++ {
		start := at
		for at < len(p) && fold(p[at])-'a' < 26 {
			at++
		}
		for _, special := range [...]string{"now", "today", "tomorrow", "yesterday"} {
			if is(p[start:at], special) {
				return true
			}
		}
	}
	return false
}

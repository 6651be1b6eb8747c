package sqltext

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// ParseTimeSettings are the settings that can turn the same text into different statements, because the server converts literals when it
// parses and evaluates constants when it plans. search_path and the role are not listed, because the server itself analyzes a statement
// again when they change.
var ParseTimeSettings = []string{"client_encoding", "datestyle", "timezone", "intervalstyle", "standard_conforming_strings", "backslash_quote",
	"array_nulls", "transform_null_equals", "lc_monetary", "timezone_abbreviations", "xmloption", "extra_float_digits", "bytea_output", "quote_all_identifiers",
	"lc_numeric", "lc_time"}

// affectsParsingOrPlan reports whether a prepared statement keeps the effect of a setting, in its meaning or in its plan.
func affectsParsingOrPlan(name []byte) bool {
	return AffectsPlans(name) || slices.ContainsFunc(ParseTimeSettings, func(x string) bool { return equalsLower(name, x) })
}

// SettingAssignment describes a SET, a RESET or a call of set_config.
type SettingAssignment struct {
	// Name is the setting's name in lower case, or empty if the text does not show it. For the forms that name no setting, it is "all",
	// "transaction", "constraints" or "characteristics".
	Name      []byte
	NameParam int  // n if set_config takes the name from $n, otherwise 0
	Local     bool // the change certainly ends with the transaction
	IsReset   bool // the setting returns to its login value; never set for set_config
}

// settingSynonyms maps the alternative words that SET accepts to the names of the settings.
var settingSynonyms = map[string]string{"time": "timezone", "names": "client_encoding", "schema": "search_path", "xml": "xmloption",
	"authorization": "session_authorization", "sort_mem": "work_mem", "vacuum_mem": "maintenance_work_mem"}

// ParseAssignment reads a SET or RESET statement up to its value. head is the statement's first token, which has been consumed. The
// setting's name is appended to buffer.
func (l *Lexer) ParseAssignment(head Token, buffer []byte) SettingAssignment {
	a := SettingAssignment{IsReset: l.Is(head, "reset")}
	var b NameBuffer
	for t := l.Peek(); t.IsName(); t = l.Peek() {
		l.pos = t.End
		next := l.Peek()
		if len(buffer) == 0 && next.IsName() && l.Is(t, "local", "session") {
			a.Local = a.Local || l.Is(t, "local")
			continue
		}
		buffer = append(buffer, l.NormalizeName(&b, t)...)
		if next.Char == '.' {
			buffer, l.pos = append(buffer, '.'), next.End
			continue
		}
		if other := settingSynonyms[string(buffer)]; other != "" && t.Class == Word {
			buffer = append(buffer[:0], other...)
		}
		if next.Char == '=' || l.Is(next, "to", "zone", "option") {
			l.pos = next.End
		}
		value := l.Peek()
		a.IsReset = a.IsReset || l.Is(value, "default") || l.Is(next, "zone") && l.Is(value, "local")
		a.Name = LowerInPlace(buffer)
		break
	}
	return a
}

// LowerInPlace folds the letters of ASCII in place, as PostgreSQL does for names.
func LowerInPlace(name []byte) []byte {
	for i, c := range name {
		name[i] = lowerByte(c)
	}
	return name
}

// PeekSetConfig looks ahead at the arguments of a call of set_config. The lexer must be positioned after the opening parenthesis. The
// setting's name is appended to buffer.
func (l *Lexer) PeekSetConfig(buffer []byte) (a SettingAssignment) {
	ahead := *l
	if name := ahead.readConstant(0); ahead.Next().Char == ',' {
		switch written := l.Bytes(name); {
		case name.Class == Parameter:
			a.NameParam, _ = strconv.Atoi(string(written[1:])) // 0 means no parameter
		case name.Class == String && (written[0] != '\'' || bytes.IndexByte(written, '\\') < 0):
			a.Name = LowerInPlace(l.AppendUnquoted(buffer, name))
		}
	}
	// Nested calls of set_config would read the same bytes again and again, so lookedAhead bounds the total.
	ahead = *l
	for depth, commas := 0, 0; commas < 2; {
		t := ahead.Next()
		l.lookedAhead++
		switch {
		case t.Class == EndOfText, depth < 0, l.lookedAhead > 4*len(l.text):
			return a
		case t.Char == '(', t.Char == '[':
			depth++
		case t.Char == ')', t.Char == ']':
			depth--
		case t.Char == ',' && depth == 0:
			commas++
		}
		l.lookedAhead += t.End - t.Start
	}
	a.Local = ahead.isTrue(ahead.readConstant(0)) && ahead.Next().Char == ')'
	return a
}

// SettingResetByNull reads the arguments of set_config, from after its parenthesis. If they are a constant name and NULL, which resets that
// setting, it returns the name in lower case. Otherwise it returns "".
func (l *Lexer) SettingResetByNull() string {
	name := l.readConstant(0)
	if name.Class != String || l.Next().Char != ',' || !l.Is(l.Next(), "null") {
		return ""
	}
	return string(LowerInPlace(l.AppendUnquoted(nil, name)))
}

// isTrue reports whether a constant becomes the boolean true.
func (l *Lexer) isTrue(t Token) bool {
	var b NameBuffer
	value := l.Bytes(t)
	if t.Class == String {
		value = bytes.Trim(l.AppendUnquoted(b[:0], t), " ")
	}
	begins := func(word string) bool { return len(value) > 0 && equalsLower(value, word[:min(len(value), len(word))]) }
	return begins("true") || begins("yes") || begins("1") || equalsLower(value, "on")
}

// readConstant reads a string, number, parameter or TRUE, and returns its token. The constant may be wrapped in parentheses and in casts
// that keep its value. For any other expression it returns the zero Token.
func (l *Lexer) readConstant(depth int) (t Token) {
	const deepest = 8
	switch from := *l; {
	case depth > deepest:
		return Token{}
	case l.readValuePreservingType():
		t = l.Next()
		if t.Class != String {
			return Token{}
		}
	default:
		*l = from
		t = l.Next()
	}
	if cast := l.Is(t, "cast") && l.Next().Char == '('; cast || t.Char == '(' {
		t = l.readConstant(depth + 1)
		if cast && (!l.Is(l.Next(), "as") || !l.readValuePreservingType()) || l.Next().Char != ')' {
			return Token{}
		}
	}
	for l.Peek().Class == Cast {
		l.Next()
		if !l.readValuePreservingType() {
			return Token{}
		}
	}
	if t.Class != String && t.Class != Number && t.Class != Parameter && !l.Is(t, "true") {
		return Token{}
	}
	return t
}

// readValuePreservingType reads a type name, and reports whether a cast to that type leaves a setting's name or a boolean unchanged.
func (l *Lexer) readValuePreservingType() bool {
	t := l.Next()
	if l.IsNamed(t, "pg_catalog") && l.Next().Char == '.' {
		t = l.Next()
	}
	if l.Is(t, "character", "char") {
		return l.Is(l.Next(), "varying")
	}
	return l.Is(t, "boolean") || l.IsNamed(t, "text", "varchar", "bpchar", "name", "bool")
}

// analyzeSet reads a SET or RESET up to its value, and records its effects.
func (r *analyzer) analyzeSet(head Token) {
	var b NameBuffer
	a := r.ParseAssignment(head, b[:0])
	if a.IsReset {
		r.traits |= RestoresLoginSettings
	}
	switch name := string(a.Name); {
	case name == "all" && a.IsReset:
		r.Effects |= ResetsAll
	case r.Is(head, "reset"):
		r.recordReset(a.Name)
	case name == "transaction", name == "constraints": // these end with the transaction
	case name == "characteristics":
		for _, mode := range [...]string{"isolation", "read_only", "deferrable"} {
			r.recordSettingChange([]byte("default_transaction_"+mode), false)
		}
	case name == "":
		r.Effects |= RunsUnseenCode
	default:
		if !a.Local {
			r.recordValue(r.Peek())
		}
		r.recordAssignment(a)
	}
}

// recordValue records whether the value that a setting gets for the session is empty, or is a parameter.
func (r *analyzer) recordValue(value Token) {
	var b NameBuffer
	switch {
	case value.Class == String && len(r.AppendUnquoted(b[:0], value)) == 0:
		r.Effects |= AssignsEmptyValue
	case value.Class == Parameter && len(r.SettingValueParams) < MaxReportNames:
		n, _ := strconv.Atoi(string(r.Bytes(value)[1:])) // The parameter 0 has no value.
		r.SettingValueParams = append(r.SettingValueParams, n)
	}
}

// recordAssignment records the effects of an assignment whose setting name is known.
func (r *analyzer) recordAssignment(a SettingAssignment) {
	if !r.Ambiguous && r.Peek().Class != EndOfText {
		r.recordFencepostOption(a)
	}
	if a.Local {
		r.traits |= SetsLocally
	}
	switch string(a.Name) {
	case TempBuffersSetting:
		r.Effects |= SetsTempBuffers
	case LibraryPathSetting:
		r.Effects |= SetsLibraryPath
	}
	if outlivesTransaction := !a.Local || string(a.Name) == "seed"; outlivesTransaction {
		r.recordSettingChange(a.Name, a.IsReset)
	} else if affectsParsingOrPlan(a.Name) {
		r.Effects |= AffectsParsing
	}
}

// recordFencepostOption records the traits of an assignment to one of Fencepost's own options. For a SET, the analyzer must be positioned
// before the value. The value in a call of set_config is not read, so setting ReadsOption that way always counts as NeedsPrimary.
func (r *analyzer) recordFencepostOption(a SettingAssignment) {
	switch string(a.Name) {
	case TargetOption, PgDogRoleOption:
		r.traits |= SetsTargetOption
	case ReadsOption:
		r.traits |= UsesReadsOption
		if !a.IsReset && r.LowercaseSettingValue(r.Peek()) != "lagging" {
			r.traits |= NeedsPrimary
		}
	}
}

// LowercaseSettingValue returns the value that a token stands for in a SET, in lower case.
func (l *Lexer) LowercaseSettingValue(t Token) string {
	if t.IsName() {
		return strings.ToLower(l.Identifier(t))
	}
	if t.Class == String {
		return string(LowerInPlace(l.AppendUnquoted(nil, t)))
	}
	return string(l.Bytes(t))
}

// ConsumeNameIsFencepostReads reports whether the name fencepost.reads follows head, which is a SET or SHOW. It consumes the tokens up to the
// value, as ParseAssignment does.
func (l *Lexer) ConsumeNameIsFencepostReads(head Token) bool {
	var b NameBuffer
	return string(l.ParseAssignment(head, b[:0]).Name) == ReadsOption
}

func (r *analyzer) recordSettingChange(name []byte, isReset bool) {
	if affectsParsingOrPlan(name) {
		r.Effects |= AffectsParsing
	}
	switch {
	case string(name) == "seed", string(name) == "session_authorization" && !isReset:
		r.Effects |= LeavesInvisibleState
	case isReset:
		r.recordReset(name)
	default:
		r.Effects |= ChangesSettings
		r.SettingNames = AppendUniqueNameUpToLimit(r.SettingNames, string(name))
		r.ResetNames = slices.DeleteFunc(r.ResetNames, func(reset string) bool { return reset == string(name) })
	}
}

func (r *analyzer) recordReset(name []byte) {
	if string(name) == "session_authorization" { // The server reports session_authorization, but not that the role is reset with it.
		name = []byte("role")
	}
	r.Effects |= ResetsSettings
	r.ResetNames = AppendUniqueNameUpToLimit(r.ResetNames, string(name))
}

// analyzeSetConfig records the effects of a call of set_config. A name that is neither a constant nor a parameter counts as
// LeavesInvisibleState, unless the change is local. The server does not list custom settings that no extension has declared, such as
// app.tenant, so an inspection cannot find one without knowing its name.
func (r *analyzer) analyzeSetConfig() {
	var b NameBuffer
	a := r.PeekSetConfig(b[:0])
	if a.Local {
		r.traits |= SetsLocally
	} else if ahead := r.Lexer; ahead.readConstant(0) != (Token{}) && ahead.Next().Char == ',' {
		r.recordValue(ahead.readConstant(0))
	}
	switch {
	case len(a.Name) > 0:
		r.recordAssignment(a)
	case a.Local && a.NameParam > 0 && len(r.LocalSettingParams) < MaxReportNames:
		r.LocalSettingParams = append(r.LocalSettingParams, a.NameParam)
	case a.Local:
		r.Effects |= AffectsParsing
	case a.NameParam > 0 && len(r.SettingNameParams) < MaxReportNames:
		r.Effects |= ChangesSettings
		r.SettingNameParams = append(r.SettingNameParams, a.NameParam)
	default:
		r.Effects |= LeavesInvisibleState | AffectsParsing
	}
}

// analyzeDoBody records the function calls in the body of a DO, and the names of the custom settings (those with a dot) that the body sets.
// If deeper is set, it also searches the strings in the body, which the code may EXECUTE.
func (r *analyzer) analyzeDoBody(body []byte, deeper bool) {
	in := analyzer{Lexer: NewLexer(body)}
	var last Token
	for t := in.Next(); t.Class != EndOfText; last, t = t, in.Next() {
		switch {
		case in.Is(t, "set"):
			in.analyzeSet(t)
		case in.Is(t, "deallocate"):
			r.Effects |= DeallocatesSome
		case t.Char == '(' && in.IsNamed(last, "set_config"):
			in.Effects = 0 // an UPDATE may SET a column named seed
			in.analyzeSetConfig()
			if in.Effects&LeavesInvisibleState != 0 || len(in.SettingNameParams) > 0 {
				r.Effects |= LeavesInvisibleState
			}
		case t.Char == '(' && in.IsNamed(last, cancelBackend, terminateBackend):
			r.SignalsBackend = true
		case t.Char == '(' && last.IsName() && !in.isInWordSet(last, harmlessCallNames):
			name := in.Identifier(last)
			r.Effects |= sessionBuiltins[name] & (LeavesInvisibleState | LeavesPermanentState | CreatesReplicationSlot)
			r.UserFunctions = AppendUniqueNameUpToLimit(r.UserFunctions, name)
		case t.Class == String && deeper:
			r.analyzeDoBody(in.AppendUnquoted(nil, t), false)
		}
		r.Effects |= in.Effects & SetsTempBuffers
	}
	for _, name := range in.SettingNames {
		if strings.Contains(name, ".") {
			r.SettingNames = AppendUniqueNameUpToLimit(r.SettingNames, name)
		}
	}
}

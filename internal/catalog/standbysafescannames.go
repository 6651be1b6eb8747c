package catalog

import (
	"bytes"

	"fencepost/internal/sqltext"
)

// scanRelation handles a name that is an item of FROM. The name must be a relation's, unless it is that of a visible WITH query.
func (s *safetyScanner) scanRelation(name sqltext.Hash, qualified bool) {
	certain := true
	if qualified {
		s.addName(s.schema, asSchema, true)
	} else {
		for _, q := range s.ctes[:s.cteCount] {
			certain = certain && (q.name != name || !q.visible)
		}
	}
	s.addName(name, asRelation, certain)
}

// scanCall handles a name that is followed by an opening parenthesis.
func (s *safetyScanner) scanCall(n hashedName, w *builtinWord, t sqltext.Token) {
	qualified := s.last.Char == '.'
	builtin := w != nil && w.isCallable && (!w.isGrammarOnly || t.Class == sqltext.Word && !qualified)
	if qualified {
		s.addName(s.schema, asSchema, true)
		builtin = builtin && s.schema == pgCatalogName
	}
	s.addName(n.hash, asFunction, !builtin)
	switch {
	case !builtin:
	case w.keywordClass == kwCurrentSetting:
		s.scanCurrentSetting()
	default:
		s.raiseReason(w.primaryReason)
		s.sawAge = s.sawAge || w.keywordClass == kwAge
	}
}

// scanCurrentSetting handles the setting name in a call of current_setting. The lexer is just after the opening parenthesis. A name that is
// not a simple string literal counts as ReadsServerState.
func (s *safetyScanner) scanCurrentSetting() {
	var buffer [2 * sqltext.MaxNameBytes]byte
	l := s.l
	t, next := l.Next(), l.Next()
	if next.Class == sqltext.Cast && l.Is(l.Next(), "text", "varchar") {
		next = l.Next()
	}
	if t.Class != sqltext.String || t.End-t.Start > len(buffer) || next.Char != ',' && next.Char != ')' || bytes.IndexByte(l.Bytes(t), '\\') >= 0 {
		s.raiseReason(ReadsServerState)
	} else if name := sqltext.LowerInPlace(l.AppendUnquoted(buffer[:0], t)); s.deps != nil {
		s.deps.settingsRead = append(s.deps.settingsRead, string(name))
	} else {
		stays := s.safety.reasonForSetting(name)
		s.raiseReason(stays)
		if s.collectsSettings && stays == ReadsCustomSetting {
			s.customSettings = append(s.customSettings, string(name))
		}
	}
}

// scanOtherName handles a name that is neither a call nor an item of FROM. Most such names are columns. isFieldOfExpression says that the
// name selects a field from something that is not a table, as in (x).f or $1.f.
func (s *safetyScanner) scanOtherName(n hashedName, w *builtinWord, t, next sqltext.Token, isFieldOfExpression bool) {
	if w != nil {
		s.sawXmin = s.sawXmin || w.keywordClass == kwXmin
		if w.keywordClass == kwUnreplicatedColumn || w.keywordClass == kwSystemUser && t.Class == sqltext.Word && s.last.Char != '.' {
			s.raiseReason(ReadsServerState)
		}
	}
	if s.beforeName.Class == sqltext.Cast || next.Class == sqltext.String || s.beforeName.IsName() && s.mayPrecedeType() {
		s.addPossibleName(n, asType)
	}
	if s.last.Char != '.' || s.beforeName.Class == sqltext.Cast {
		return
	}
	s.addPossibleName(n, asRowField)
	before, usedSequence := s.primaryReason, s.usesSequence
	s.addPossibleName(n, asScalarField)
	// version, system and random take no single argument, so x.f cannot call them.
	if w != nil && n.hash != versionName && n.hash != systemName && n.hash != randomName {
		s.raiseReason(w.primaryReason)
	}
	if !isFieldOfExpression && s.deps == nil {
		s.scalarFieldReason = max(s.scalarFieldReason, s.primaryReason)
		s.primaryReason = before
		s.usesSequence = usedSequence
	}
}

// mayPrecedeType reports whether the word before the current name may be followed by a type. That word may be a column or variable that is
// being declared, or the AS of a CAST.
func (s *safetyScanner) mayPrecedeType() bool {
	return s.beforeNameClass == kwNone || s.beforeNameClass == kwAs && s.levels[s.depth].opener == kwCast
}

var (
	pgCatalogName, versionName = sqltext.HashName("pg_catalog"), sqltext.HashName("version")
	systemName, randomName     = sqltext.HashName("system"), sqltext.HashName("random")
)

// addPossibleName is addName for a name that need not be the kind of object that its position suggests, so the catalog may lack it. A
// non-ASCII name is also added as nonASCIIName, because the SQL and the catalog may spell it in different encodings.
func (s *safetyScanner) addPossibleName(n hashedName, as namePosition) {
	if s.deps == nil && s.safety.positionsWithReason&(1<<as) == 0 {
		return
	}
	s.addName(n.hash, as, false)
	if n.isNonASCII {
		s.addName(nonASCIIName, as, false)
	}
}

// addName records a name in s.deps. For a client's SQL, it instead looks up at once whether the name gives a reason to run on the primary.
// The parameter certain says that an object of this name must exist, so that the name counts as UsesUnknownObject if the catalog lacks it.
func (s *safetyScanner) addName(name sqltext.Hash, as namePosition, certain bool) {
	if s.deps != nil {
		s.deps.names = append(s.deps.names, nameDep{name, as, certain})
	} else if m := s.safety.names.get(name); m != nil && m.knownPositions&(1<<as) != 0 {
		s.raiseReason(m.primaryReasons[as])
		s.usesSequence = s.usesSequence || m.sequencePositions&(1<<as) != 0
		if s.collectsSettings {
			s.customSettings = append(s.customSettings, s.safety.customSettingsByName[positionedName{name, as}]...)
		}
	} else if certain {
		s.raiseReason(UsesUnknownObject)
	}
}

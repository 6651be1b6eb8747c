package catalog

import (
	"bytes"

	"fencepost/internal/sqltext"
)

// relation takes the name of an item of FROM.
func (s *scanner) relation(name sqltext.Hash, qualified bool) {
	certain := true
	if qualified {
		s.need(s.schema, asSchema, true)
	} else {
		for _, q := range s.queries[:s.named] {
			certain = certain && (q.name != name || !q.visible)
		}
	}
	s.need(name, asRelation, certain)
}

// call takes a name before a parenthesis.
func (s *scanner) call(n name, w *word, t sqltext.Token) {
	qualified := s.last.Sign == '.'
	builtin := w != nil && w.callable && (!w.grammar || t.Class == sqltext.Word && !qualified)
	if qualified {
		s.need(s.schema, asSchema, true)
		builtin = builtin && s.schema == catalogName
	}
	s.need(n.hash, asFunction, !builtin)
	switch {
	case !builtin:
	case w.part == partSetting:
		s.setting()
	default:
		s.note(w.stays)
		s.age = s.age || w.part == partAge
	}
}

// setting reads the name in a current_setting, from behind its parenthesis.
func (s *scanner) setting() {
	var buffer [2 * sqltext.MaxName]byte
	l := s.l
	t, next := l.Next(), l.Next()
	if next.Class == sqltext.Cast && l.Is(l.Next(), "text", "varchar") {
		next = l.Next()
	}
	if t.Class != sqltext.String || t.End-t.Start > len(buffer) || next.Sign != ',' && next.Sign != ')' || bytes.IndexByte(l.Bytes(t), '\\') >= 0 {
		s.note(Server)
	} else if name := sqltext.Lower(l.AppendValue(buffer[:0], t)); s.needs != nil {
		s.needs.settings = append(s.needs.settings, string(name))
	} else {
		stays := s.choice.setting(name)
		s.note(stays)
		if s.listsSettings && stays == CustomSetting {
			s.customSettings = append(s.customSettings, string(name))
		}
	}
}

// mention takes any other name. Most are columns. selects: it is a field of what is no table.
func (s *scanner) mention(n name, w *word, t, next sqltext.Token, selects bool) {
	if w != nil {
		if s.xmin = s.xmin || w.part == partXmin; w.part == partHidden || w.part == partLogin && t.Class == sqltext.Word && s.last.Sign != '.' {
			s.note(Server)
		}
	}
	if s.lead.Class == sqltext.Cast || next.Class == sqltext.String || s.lead.IsName() && s.mayPrecedeType() {
		s.perhaps(n, asType)
	}
	if s.last.Sign != '.' || s.lead.Class == sqltext.Cast {
		return
	}
	s.perhaps(n, asRowField)
	before, usedSequence := s.stays, s.usesSequence
	s.perhaps(n, asScalarField)
	if w != nil && n.hash != versionName && n.hash != systemName && n.hash != randomName { // which take no single argument
		s.note(w.stays)
	}
	if !selects && s.needs == nil {
		s.stays, s.ifScalars = before, max(s.ifScalars, s.stays)
		s.usesSequence = usedSequence
	}
}

// mayPrecedeType reports whether the name before this one may be that of a column or variable that is declared, or the AS of a CAST.
func (s *scanner) mayPrecedeType() bool {
	return s.leadPart == noPart || s.leadPart == partAs && s.levels[s.depth].opener == partCast
}

var (
	catalogName, versionName = sqltext.HashOf("pg_catalog"), sqltext.HashOf("version")
	systemName, randomName   = sqltext.HashOf("system"), sqltext.HashOf("random")
)

// perhaps is need for a name that may be something else. One beyond ASCII may be spelled in another encoding than the catalog's.
func (s *scanner) perhaps(n name, as usage) {
	if s.needs == nil && s.choice.suspect&(1<<as) == 0 {
		return
	}
	if s.need(n.hash, as, false); n.foreign {
		s.need(foreignName, as, false)
	}
}

func (s *scanner) need(name sqltext.Hash, as usage, certain bool) {
	if s.needs != nil {
		s.needs.names = append(s.needs.names, need{name, as, certain})
	} else if m := s.choice.names.get(name); m != nil && m.known&(1<<as) != 0 {
		s.note(m.stays[as])
		if s.listsSettings {
			s.customSettings = append(s.customSettings, s.choice.custom[usedName{name, as}]...)
		}
	} else if certain {
		s.note(Unknown)
	}
}

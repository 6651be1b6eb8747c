package state

import (
	"cmp"
	"encoding/hex"
	"slices"
	"strings"
	"unique"
)

// Setting is the value of one setting as the server spells it. Names are in lower case, values in the server's encoding.
// The value of "role" is a Role.
type Setting struct {
	Name, Value string
	// IsReset marks a custom setting that exists with an empty default, as it does after a RESET. It is restored by a reset, because
	// an extension that is loaded on another connection may define the setting, with another default, and refuse an empty value.
	IsReset bool
}

// In the text of Settings, each name follows one of these bytes.
const (
	valueTag = '='
	resetTag = '-'
)

// Settings are those that differ from what a login to the server gives, of a client or of a server connection. Equal ones are
// one and the same, so that "do they differ?" is one comparison. The zero value is none.
type Settings struct{ h unique.Handle[string] }

// Key is the same for equal Settings.
func (s Settings) Key() unique.Handle[string] { return s.h }

// MakeSettings interns a list. Of several values for a name the last counts. Neither names nor values have zero bytes.
func MakeSettings(list []Setting) Settings {
	sorted := slices.Clone(list)
	slices.Reverse(sorted)
	slices.SortStableFunc(sorted, func(a, b Setting) int { return cmp.Compare(a.Name, b.Name) })
	sorted = slices.CompactFunc(sorted, func(a, b Setting) bool { return a.Name == b.Name })
	if len(sorted) == 0 {
		return Settings{}
	}
	var b strings.Builder
	for _, s := range sorted {
		if s.IsReset {
			b.WriteByte(resetTag)
		} else {
			b.WriteByte(valueTag)
		}
		b.WriteString(s.Name)
		b.WriteByte(0)
		b.WriteString(s.Value)
		b.WriteByte(0)
	}
	return Settings{unique.Make(b.String())}
}

// List is what s holds, by name.
func (s Settings) List() []Setting { return slices.Collect(s.All) }

// All iterates over the settings by name, without an allocation.
func (s Settings) All(yield func(Setting) bool) {
	if s == (Settings{}) {
		return
	}
	for rest := s.h.Value(); rest != ""; {
		var x Setting
		x, rest = cutSetting(rest)
		if !yield(x) {
			return
		}
	}
}

// cutSetting returns the first setting in the text of Settings, and the text of the others.
func cutSetting(text string) (x Setting, rest string) {
	x.IsReset = text[0] == resetTag
	x.Name, rest, _ = strings.Cut(text[1:], "\x00")
	x.Value, rest, _ = strings.Cut(rest, "\x00")
	return x, rest
}

// Value is that of a setting; ok is false if s has none.
func (s Settings) Value(name string) (value string, ok bool) {
	x, ok := s.Find(name)
	return x.Value, ok
}

// Find returns the setting with a name, and reports whether s has one.
func (s Settings) Find(name string) (x Setting, found bool) {
	if s == (Settings{}) {
		return Setting{}, false
	}
	for rest := s.h.Value(); rest != ""; {
		x, rest = cutSetting(rest)
		if x.Name == name {
			return x, true
		}
	}
	return Setting{}, false
}

// Beside is s with those of other that s lacks and except does not name.
func (s Settings) Beside(other Settings, except func(name string) bool) Settings {
	list := s.List()
	for _, x := range other.List() {
		if _, ok := s.Value(x.Name); !ok && !except(x.Name) {
			list = append(list, x)
		}
	}
	if len(list) == len(s.List()) {
		return s
	}
	return MakeSettings(list)
}

// Change is the SQL that leads from one to another, "" if they are equal. A role is left first and taken last, since others may
// not be allowed to set what it may.
func Change(have, want Settings) string {
	if have == want {
		return ""
	}
	var b strings.Builder
	set := func(name, value string) {
		begin(&b)
		SetConfig(&b, name, value, false)
	}
	reset := func(name string) {
		begin(&b)
		b.WriteString("pg_catalog.set_config(")
		quoteBytes(&b, name)
		b.WriteString(",NULL,false)")
	}
	if _, ok := have.Value(roleSettingName); ok {
		reset(roleSettingName) // to that of the login, which ALTER ROLE may have set
	}
	wanted := want.List()
	for _, x := range have.List() {
		if _, ok := want.Value(x.Name); !ok && x.Name != roleSettingName {
			reset(x.Name)
		}
	}
	for _, x := range wanted {
		old, _ := have.Find(x.Name)
		switch {
		case x.Name == roleSettingName, x == old:
		case x.IsReset:
			reset(x.Name)
		default:
			set(x.Name, x.Value)
		}
	}
	if value, ok := want.Value(roleSettingName); ok {
		begin(&b)
		Role(value).writeSetRoleColumns(&b, false)
	}
	return b.String()
}

// begin writes what stands in front of the next column of a SELECT.
func begin(b *strings.Builder) {
	if b.Len() == 0 {
		b.WriteString("SELECT ")
	} else {
		b.WriteByte(',')
	}
}

// SetConfig writes the call that sets one setting, until the transaction ends if local.
func SetConfig(b *strings.Builder, name, value string, local bool) {
	b.WriteString("pg_catalog.set_config(")
	quoteBytes(b, name)
	b.WriteByte(',')
	quoteBytes(b, value)
	if local {
		b.WriteString(",true)")
	} else {
		b.WriteString(",false)")
	}
}

// ASCII reports whether s means the same in every encoding.
func ASCII(s string) bool { return !strings.ContainsFunc(s, func(c rune) bool { return c >= 0x80 }) }

// quoteBytes is Quote for a text in the server's encoding: the connection's client_encoding may be any.
func quoteBytes(b *strings.Builder, s string) {
	if ASCII(s) {
		Quote(b, s)
		return
	}
	b.WriteString(" E'")
	for digits := hex.EncodeToString([]byte(s)); digits != ""; digits = digits[2:] {
		b.WriteString(`\x` + digits[:2])
	}
	b.WriteByte('\'')
}

// Quote writes s as a literal that means the same whatever standard_conforming_strings says.
func Quote(b *strings.Builder, s string) {
	if strings.ContainsRune(s, '\\') {
		b.WriteString(" E'")
		s = strings.ReplaceAll(s, `\`, `\\`)
	} else {
		b.WriteByte('\'')
	}
	b.WriteString(strings.ReplaceAll(s, "'", "''"))
	b.WriteByte('\'')
}

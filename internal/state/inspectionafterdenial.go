package state

import (
	"slices"
	"strings"
)

// InspectionRestrictions lists the parts that an Inspection must leave out, because the server has denied them. The zero value leaves out
// nothing.
type InspectionRestrictions struct {
	Catalogs ReadableCatalogs
	// CannotListLocks says that the server refuses AdvisoryLocksQuery.
	CannotListLocks bool
	// CannotListSettings says that the server refuses to list its settings. Only settings whose names are known can be read then.
	CannotListSettings bool
	// CannotCheckHiddenState says that the server refuses a query of hidden_state_check.go, which it accepted at the login.
	CannotCheckHiddenState bool
	// deniedGuesses has the guessed names that belong to privileged settings of extensions, with spaces between them.
	deniedGuesses string
}

// ReadableCatalogs says which system catalogs an Inspection may read. Some operators revoke SELECT on them.
type ReadableCatalogs uint8

// The values of ReadableCatalogs, from the most privileges to the fewest.
const (
	CanReadAllCatalogs ReadableCatalogs = iota
	// CannotReadPgProc leaves out pg_proc.
	CannotReadPgProc
	// CannotReadPgRoles leaves out pg_roles too.
	CannotReadPgRoles
	// CannotReadCatalogs leaves out pg_depend too.
	CannotReadCatalogs
)

// RestrictAfterDenial tightens the restrictions after a server has refused an Inspection for lack of a privilege. refusal is the server's
// error message. It returns false if there is no simpler Inspection to try.
func (a *InspectionRestrictions) RestrictAfterDenial(refusal string) bool {
	before := *a
	switch {
	case strings.Contains(refusal, "pg_lock_status"), strings.Contains(refusal, "pg_backend_pid"):
		a.CannotListLocks = true
	case strings.Contains(refusal, "pg_show_all_settings"):
		a.CannotListSettings = true
	case strings.Contains(refusal, "pg_get_replication_slots"), strings.Contains(refusal, "pg_extension"), strings.Contains(refusal, "plpgsql"):
		a.CannotCheckHiddenState = true
	case a.Catalogs < CannotReadCatalogs:
		a.Catalogs++
	}
	return *a != before
}

// SkipDeniedGuess leaves a guessed name out of later inspections, if the server has refused q with an error message that has this name. It
// reports whether there was such a name. Only a superuser can read some settings of extensions, and pg_settings hides those.
func (a *InspectionRestrictions) SkipDeniedGuess(q Inspection, refusal string) bool {
	i := slices.IndexFunc(q.guesses, func(name string) bool { return mentionsSetting(refusal, name) })
	if i >= 0 {
		a.deniedGuesses += q.guesses[i] + " "
	}
	return i >= 0
}

func (a *InspectionRestrictions) isDenied(name string) bool {
	return mentionsSetting(a.deniedGuesses, name)
}

// mentionsSetting reports whether a setting's name is a word of a text. The quotes around it depend on the server's language.
func mentionsSetting(text, name string) bool {
	endsName := func(c rune) bool { return c <= ' ' || c >= 0x80 || c == '"' || c == ':' }
	for word := range strings.FieldsFuncSeq(text, endsName) {
		if strings.EqualFold(word, name) {
			return true
		}
	}
	return false
}

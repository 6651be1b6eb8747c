package state

import "strings"

// InspectionRestrictions lists the parts that an Inspection must leave out, because the server has denied them. The zero value leaves out
// nothing.
type InspectionRestrictions struct {
	Catalogs ReadableCatalogs
	// CannotListLocks says that the server refuses CountLocksQuery.
	CannotListLocks bool
	// CannotListSettings says that the server refuses to list its settings. Only settings whose names are known can be read then.
	CannotListSettings bool
}

// ReadableCatalogs says which system catalogs an Inspection may read. Some operators revoke SELECT on them.
type ReadableCatalogs uint8

// The values of ReadableCatalogs, from the most privileges to the fewest.
const (
	CanReadAllCatalogs ReadableCatalogs = iota
	// CannotReadPgProc leaves out pg_proc.
	CannotReadPgProc
	// CannotReadCatalogs leaves out pg_roles and pg_depend too.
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
	case a.Catalogs < CannotReadCatalogs:
		a.Catalogs++
	}
	return *a != before
}

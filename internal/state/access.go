package state

import "strings"

// Access says what a Question must leave out, because the server has refused it. The zero value leaves out nothing.
type Access struct {
	Privileges Privileges
	// HiddenLocks says that the server refuses LocksQuery.
	HiddenLocks bool
	// HiddenSettings says that the server refuses to list its settings. Only those whose names are known can be read then.
	HiddenSettings bool
}

// Privileges say which system catalogs a Question may read. Some operators revoke SELECT on them.
type Privileges uint8

// The privileges, from most to fewest.
const (
	AllCatalogs Privileges = iota
	// NoSources leaves out pg_proc.
	NoSources
	// NoCatalogs leaves out pg_roles and pg_depend too.
	NoCatalogs
)

// Lower takes the message of a server that has refused a Question for lack of a privilege. It reports false if there is no simpler
// one to try.
func (a *Access) Lower(refusal string) bool {
	before := *a
	switch {
	case strings.Contains(refusal, "pg_lock_status"), strings.Contains(refusal, "pg_backend_pid"):
		a.HiddenLocks = true
	case strings.Contains(refusal, "pg_show_all_settings"):
		a.HiddenSettings = true
	case a.Privileges < NoCatalogs:
		a.Privileges++
	}
	return *a != before
}

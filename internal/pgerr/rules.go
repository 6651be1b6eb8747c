package pgerr

// ForUnknownUser returns a copy of a refusal by peer or cert that names its cause. The client has proved who it is, so it may learn that.
func (e *Error) ForUnknownUser() *Error {
	explained := *e
	explained.Detail = "Fencepost does not know this user."
	explained.Hint = "List the user in auth_file, or let auth_query find it."
	return &explained
}

// ForConflictingRules returns a copy of a refusal by the HBA rules, for a client of the console that would need two passwords.
func (e *Error) ForConflictingRules() *Error {
	explained := *e
	explained.Detail = "The rules for the console's two names check the password with different services."
	explained.Hint = `Write one rule for "fencepost,pgbouncer" in auth_hba_file.`
	return &explained
}

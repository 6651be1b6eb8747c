package pgerr

// ErrorsOfTable returns the errors of the table by their constructors, for the tests of package pgerr_test.
func ErrorsOfTable() map[string]*Error {
	all := map[string]*Error{}
	for _, r := range table() {
		all[r.constructor] = r.err
	}
	return all
}

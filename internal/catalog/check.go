package catalog

// CheckQuery returns a Query whose rows tell StillHolds whether the database's code has changed since c was read. It is for a caller that
// cannot block in Read, and has the same needs as a Connection.
func (c *Catalog) CheckQuery() string {
	return prologue + sourceQuery + checksumQuery(everything, Options{ForReads: c.forReads()}) + epilogue
}

// StillHolds takes the rows of CheckQuery.
func (c *Catalog) StillHolds(rows [][][]byte) bool {
	if c.snapshot == nil {
		return false
	}
	check := newResponse(c.snapshot, nil, Options{ForReads: c.forReads()})
	for _, columns := range rows {
		if check.take(columns) != nil {
			return false
		}
	}
	return check.isComplete && c.snapshot.matches(check)
}

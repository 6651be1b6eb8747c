package catalog

// ChecksumQuery returns SQL whose rows let MatchesChecksums find out whether the database's code has changed since c was fetched. It is for
// a caller that cannot block in Fetch. The connection that runs it must meet the requirements of a Querier.
func (c *Catalog) ChecksumQuery() string {
	return fetchPrologue + serverInfoQuery + checksumQuery(allChunks, FetchOptions{ForStandbyReads: c.hasStandbySafety()}) + fetchEpilogue
}

// MatchesChecksums reports whether the rows of ChecksumQuery show that the database's code is unchanged since c was fetched.
func (c *Catalog) MatchesChecksums(rows [][][]byte) bool {
	if c.snapshot == nil {
		return false
	}
	check := newFetchResponse(c.snapshot, nil, FetchOptions{ForStandbyReads: c.hasStandbySafety()})
	for _, columns := range rows {
		if check.consumeRow(columns) != nil {
			return false
		}
	}
	return check.isComplete && c.snapshot.matchesChecksums(check)
}

package catalog

import (
	"errors"
	"time"
)

// Querier is a connection to a server. It must be outside a transaction, but may have any settings and any role. Fetch leaves the session
// unchanged.
type Querier interface {
	// Query sends one simple Query, and calls row for each row of each statement. NULL is nil, and the columns are valid only during the
	// call. If row returns an error, Query returns that error at once, and the connection cannot be used any more.
	Query(sql string, row func(columns [][]byte) error) error
}

// FetchOptions say what Fetch collects, and how much memory it may use.
type FetchOptions struct {
	// ForStandbyReads also fetches the data that a ReadClassifier needs. It is implied if the previous catalog has that data.
	ForStandbyReads bool
	// MaxBytes limits the memory of the catalog together with the memory for building it. 0 means no limit. The lists of the server's
	// built-in objects do not count. They take about 200 KiB until Fetch returns.
	MaxBytes int64
}

var (
	// ErrTooLarge says that a catalog does not fit into FetchOptions.MaxBytes.
	ErrTooLarge = errors.New("the catalog does not fit into max_catalog_bytes")
	// ErrFetch is wrapped in the error of Fetch if a query has failed, or has returned an unexpected result.
	ErrFetch = errors.New("read the catalog")
)

// Fetch returns the catalog of a database. The parameter last is the result of the previous Fetch, or nil. That catalog may come from
// another server, and is never modified. Fetch returns it again if nothing has changed, unless it lacks the data for o.ForStandbyReads.
// serverTime is how long the server has worked on the queries, by its own clock.
//
// Fetch blocks, so it must not be called on an event loop.
func Fetch(server Querier, last *Catalog, o FetchOptions) (c *Catalog, serverTime time.Duration, err error) {
	if !o.allowsBytes(emptyCatalogBytes) {
		return nil, 0, ErrTooLarge
	}
	o.ForStandbyReads = o.ForStandbyReads || last.hasStandbySafety()
	v := fetcher{server: server, options: o, previous: &rowSnapshot{}}
	var found *rowSnapshot
	if last.canFetchIncrementally(o) {
		v.previous = last.snapshot
		found, err = v.fetchChanges()
	} else {
		last = nil
		found, err = v.fetchAll()
	}
	switch {
	case err != nil:
	case found != v.previous:
		c, err = v.catalogOf(found, last)
	case last.hasServerInfoOf(v.lastResponse):
		c = last
	default:
		c = new(*last)
		c.LoginSettingsDigest = v.lastResponse.loginSettingsDigest
		c.latestWriter = v.lastResponse.latestWriter
	}
	if !o.allowsBytes(c.MemoryBytes()) {
		return nil, v.serverTime, ErrTooLarge
	}
	return c, v.serverTime, err
}

// IsUnchanged reports whether Fetch would return the given catalog again. It queries only the checksums, and gives up at once if a system
// catalog is locked, so it can run on a connection that clients may need. After any error it reports false. It blocks, as Fetch does.
func IsUnchanged(server Querier, last *Catalog, o FetchOptions) (isUnchanged bool, serverTime time.Duration) {
	o.ForStandbyReads = o.ForStandbyReads || last.hasStandbySafety()
	if !last.canFetchIncrementally(o) || !o.allowsBytes(last.MemoryBytes()) {
		return false, 0
	}
	check := newFetchResponse(last.snapshot, nil, o)
	if check.runQuery(server, fetchPrologue+pooledPrologue+serverInfoQuery+checksumQuery(allChunks, o)+fetchEpilogue) != nil {
		return false, 0
	}
	return last.snapshot.matchesChecksums(check) && last.hasServerInfoOf(check), check.serverTime
}

// hasServerInfoOf reports whether c agrees with the values of a response that no checksum covers.
func (c *Catalog) hasServerInfoOf(r *fetchResponse) bool {
	return c.LoginSettingsDigest == r.loginSettingsDigest && c.latestWriter == r.latestWriter
}

// canFetchIncrementally reports whether a Fetch with these options can get only the rows that have changed since c. c may be nil.
func (c *Catalog) canFetchIncrementally(o FetchOptions) bool {
	return c != nil && c.snapshot != nil && c.hasStandbySafety() == o.ForStandbyReads
}

func (c *Catalog) hasStandbySafety() bool { return c != nil && c.standbySafety != nil }

// fetcher runs the queries of one call of Fetch.
type fetcher struct {
	server       Querier
	options      FetchOptions
	previous     *rowSnapshot
	lastResponse *fetchResponse
	serverTime   time.Duration
}

// catalogOf builds a Catalog from found, the rows just fetched from the system catalogs. last is the previous Catalog, and may be nil.
func (v *fetcher) catalogOf(found *rowSnapshot, last *Catalog) (*Catalog, error) {
	if last == nil {
		return buildCatalog(found, v.lastResponse, 0, v.options)
	}
	if c := last.withNewTables(found, v.lastResponse); c != nil {
		return c, nil
	}
	return buildCatalog(found, v.lastResponse, last.relationCount, v.options)
}

// fetchChanges returns the current rows of the database's system catalogs. If it can, it fetches only the chunks (the rows of one range of
// OIDs) that differ from v.previous. It returns v.previous itself if nothing has changed.
//
// Each query is a transaction of its own, and DDL may commit between two queries. Chunks from two states of the database must not be mixed:
// a trigger that is in a different chunk in each state could go missing. So all chunks of the result must match the checksums of a single
// query.
func (v *fetcher) fetchChanges() (*rowSnapshot, error) {
	check, err := v.query(allChunks, nil)
	switch {
	case err != nil:
		return nil, err
	case v.previous.matchesChecksums(check):
		return v.previous, nil
	case check.server != v.previous.server:
		// Another server may have given the same OIDs and transaction IDs to other things.
		return v.fetchAll()
	}

	changed := v.previous.changedChunks(check)
	fetched, err := v.query(selectChunks(changed), selectChunks(changed))
	if err != nil {
		return nil, err
	}
	if found := v.previous.withFetchedChunks(check, fetched); found != nil {
		return found, nil
	}

	// DDL has committed between the two queries, and more may follow. It most likely creates objects, or alters objects whose OIDs are near
	// those of the changed chunks.
	fetched, err = v.query(allChunks, selectAround(changed, check.highestOIDRange()))
	if err != nil {
		return nil, err
	}
	if found := v.previous.withFetchedChunks(fetched, fetched); found != nil {
		return found, nil
	}
	return v.fetchAll()
}

func (v *fetcher) fetchAll() (*rowSnapshot, error) {
	v.previous = &rowSnapshot{bodies: v.previous.bodies} // Bodies are looked up by their text, so they are valid for any server.
	fetched, err := v.query(allChunks, allChunks)
	if err != nil {
		return nil, err
	}
	return newRowSnapshot(fetched.server, fetched.chunks), nil
}

// query fetches chunks, which are the catalog rows of one range of OIDs each. checksums selects the chunks whose checksums it gets, and
// rows those whose rows it gets. rows must be a subset of checksums, or nil.
func (v *fetcher) query(checksums, rows chunkSelection) (*fetchResponse, error) {
	r := newFetchResponse(v.previous, rows, v.options)
	v.lastResponse = r
	sql := fetchPrologue + serverInfoQuery + checksumQuery(checksums, v.options)
	if rows != nil {
		sql += rowsQuery(rows, r.bodyCache.omittedVersions, v.options)
	}
	err := r.runQuery(v.server, sql+fetchEpilogue)
	v.serverTime += r.serverTime
	return r, err
}

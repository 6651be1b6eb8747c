package catalog

import (
	"errors"
	"time"
)

// Connection leads to a server, and is outside a transaction. It may have any settings and any role, and Read leaves it as it was.
type Connection interface {
	// Query sends one simple Query, and calls row for each row of each statement. NULL is nil, and the columns are valid only during
	// the call. If row returns an error, Query returns that at once, and the connection cannot be used any more.
	Query(sql string, row func(columns [][]byte) error) error
}

// Options say what Read is to find, and how much memory it may take.
type Options struct {
	// ForReads asks also for what a Chooser needs. It is implied if the last catalog has that.
	ForReads bool
	// MaxBytes bounds the memory of the catalog together with the memory for building it. 0 is no limit. The lists of the server's
	// built-in objects do not count. They take about 200 KiB until Read returns.
	MaxBytes int64
}

var (
	// ErrTooLarge says that a catalog does not fit into Options.MaxBytes.
	ErrTooLarge = errors.New("the catalog does not fit into max_catalog_bytes")
	// ErrLook is in the error of a Read whose query has failed, or has returned something else than was asked for.
	ErrLook = errors.New("read the catalog")
)

// Read returns the catalog of a database. last is the result of the previous Read, or nil, and is itself returned if nothing has changed.
// It may come from another server, and Read does not change it. serverTime is how long the server has worked, by its own clock.
// Read blocks, so it must not be called on an event loop.
func Read(server Connection, last *Catalog, o Options) (c *Catalog, serverTime time.Duration, err error) {
	if !o.allow(emptyCatalogBytes) {
		return nil, 0, ErrTooLarge
	}
	o.ForReads = o.ForReads || last.forReads()
	v := visit{server: server, options: o, last: &snapshot{}}
	var found *snapshot
	if last.canBeUpdated(o) {
		v.last = last.snapshot
		found, err = v.fetchChanges()
	} else {
		last = nil
		found, err = v.fetchAll()
	}
	switch {
	case err != nil:
	case found != v.last:
		c, err = v.catalogOf(found, last)
	case v.latest.login == last.LoginSettings:
		c = last
	default:
		c = new(*last)
		c.LoginSettings = v.latest.login
	}
	if !o.allow(c.Bytes()) {
		return nil, v.serverTime, ErrTooLarge
	}
	return c, v.serverTime, err
}

// IsUnchanged reports whether Read would return last. It asks only for the checksums, and gives up at once if a system catalog is locked,
// so it suits a connection that clients may need. After any error it reports false. It blocks as Read does.
func IsUnchanged(server Connection, last *Catalog, o Options) (isUnchanged bool, serverTime time.Duration) {
	o.ForReads = o.ForReads || last.forReads()
	if !last.canBeUpdated(o) || !o.allow(last.Bytes()) {
		return false, 0
	}
	check := newResponse(last.snapshot, nil, o)
	if check.receive(server, prologue+pooledPrologue+sourceQuery+checksumQuery(everything, o)+epilogue) != nil {
		return false, 0
	}
	return last.snapshot.matches(check) && check.login == last.LoginSettings, check.serverTime
}

// canBeUpdated reports whether a read with these options need fetch only what has changed since c, which may be nil.
func (c *Catalog) canBeUpdated(o Options) bool {
	return c != nil && c.snapshot != nil && c.forReads() == o.ForReads
}

func (c *Catalog) forReads() bool { return c != nil && c.choice != nil }

// visit is the part of a Read that talks to the server.
type visit struct {
	server     Connection
	options    Options
	last       *snapshot
	latest     *response
	serverTime time.Duration
}

// catalogOf returns the catalog for a new snapshot. last may be nil.
func (v *visit) catalogOf(found *snapshot, last *Catalog) (*Catalog, error) {
	if last == nil {
		return build(found, v.latest, 0, v.options)
	}
	if c := last.withNewTables(found, v.latest); c != nil {
		return c, nil
	}
	return build(found, v.latest, last.relationCount, v.options)
}

// fetchChanges returns v.last if nothing has changed.
//
// Each query is a transaction of its own, and DDL may commit between two of them. A mixture of two states could lack a trigger that
// both have in different chunks. So a snapshot is only made of chunks that match all the checksums of one query.
func (v *visit) fetchChanges() (*snapshot, error) {
	check, err := v.query(everything, nil)
	switch {
	case err != nil:
		return nil, err
	case v.last.matches(check):
		return v.last, nil
	case check.source != v.last.source:
		// Another server may have given the same OIDs and transaction IDs to other things.
		return v.fetchAll()
	}

	changed := v.last.changedChunks(check)
	fetched, err := v.query(selectChunks(changed), selectChunks(changed))
	if err != nil {
		return nil, err
	}
	if found := v.last.updated(check, fetched); found != nil {
		return found, nil
	}

	// DDL is going on. It most likely creates objects, or alters some near those that it has altered already.
	fetched, err = v.query(everything, selectAround(changed, check.highestRange()))
	if err != nil {
		return nil, err
	}
	if found := v.last.updated(fetched, fetched); found != nil {
		return found, nil
	}
	return v.fetchAll()
}

func (v *visit) fetchAll() (*snapshot, error) {
	v.last = &snapshot{bodies: v.last.bodies} // These are found by their text, so they hold for any server.
	fetched, err := v.query(everything, everything)
	if err != nil {
		return nil, err
	}
	return newSnapshot(fetched.source, fetched.chunks), nil
}

// query fetches the checksums of some chunks, and the rows of some of these.
func (v *visit) query(checksums, rows selection) (*response, error) {
	r := newResponse(v.last, rows, v.options)
	v.latest = r
	sql := prologue + sourceQuery + checksumQuery(checksums, v.options)
	if rows != nil {
		sql += rowsQuery(rows, r.bodies.omitted, v.options)
	}
	err := r.receive(v.server, sql+epilogue)
	v.serverTime += r.serverTime
	return r, err
}

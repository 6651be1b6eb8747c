package prepared

import (
	"bytes"
	"unique"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// shape is what a statement was when it was parsed: the types of its parameters, and the names and types of its columns. A
// client keeps what it was told of them, and reads and writes values accordingly, as long as it has the statement; on another
// server connection, where the statement is parsed later, they may be others.
//
//	asked -> known: the server has described the statement
//	asked -> lost:  it has not, since something failed before
type shape struct {
	state   shapeState
	types   unique.Handle[string] // the body of a ParameterDescription
	columns uint64                // hashColumns
}

type shapeState uint8

const (
	asked shapeState = iota
	known
	lost
)

// fits reports whether the client of o may use e, as far as shapes tell.
func (o *owned) fits(e *cacheEntry) bool {
	ofClient, onServer := o.shape, e.shape
	if ofClient == onServer {
		return true
	}
	if ofClient.state != known || onServer.state != known {
		return false
	}
	columnsFit := ofClient.columns == onServer.columns || o.st.facts.Has(sqltext.FetchOrExecute)
	return ofClient.types == onServer.types && columnsFit
}

// FNV-1a.
const (
	hashSeed  = 14695981039346656037
	hashPrime = 1099511628211
)

// noColumns is the hash of the columns of a statement without a result.
const noColumns = hashSeed

func hash(h uint64, b []byte) uint64 {
	for _, x := range b {
		h = (h ^ uint64(x)) * hashPrime
	}
	return h
}

// hashColumns hashes what PostgreSQL compares of a RowDescription (equalRowTypes in tupdesc.c): names, types and type modifiers, not
// where the columns come from. The body of a NoData gives noColumns.
func hashColumns(body []byte) uint64 {
	if len(body) < 2 {
		return noColumns
	}
	h := hash(hashSeed, body[:2])
	for p := body[2:]; ; {
		end := bytes.IndexByte(p, 0)
		if end < 0 || len(p) < end+1+18 {
			return h
		}
		h = hash(h, p[:end+1])
		f := p[end+1:]
		h = hash(h, f[6:10])  // type
		h = hash(h, f[12:16]) // type modifier
		p = f[18:]
	}
}

// describe appends a Describe of a statement that a Parse before has made to be on the server, and whose shape is s.
func (c *Cache) describe(out []byte, name string, s *shape) []byte {
	c.asked++
	c.sent(addedDescribe, op{described: s})
	return AppendDescribe(out, name)
}

// AppendDescribe appends a Describe of a statement.
func AppendDescribe(out []byte, name string) []byte {
	out = appendMessage(out, wire.MsgDescribe, 1+len(name)+1)
	return append(append(append(out, wire.ObjectStatement), name...), 0)
}

// Described notes what the server says about a statement, before Answered is told of it.
func (c *Cache) Described(typ byte, body []byte) {
	open := c.open()
	if len(open) == 0 {
		return
	}
	switch o := &open[0]; {
	case o.told && o.change == o.names.change && o.names.hasText:
		o.names.onUnnamedDescribed(typ, body)
	case o.described == nil:
	case typ == wire.MsgParameterDescription:
		o.described.types = unique.Make(string(body))
	default:
		o.described.columns = hashColumns(body)
	}
}

// Asked reports whether descriptions are awaited.
func (c *Cache) Asked() bool { return c.asked > 0 }

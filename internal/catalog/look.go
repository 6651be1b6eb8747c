package catalog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"time"

	"fencepost/internal/wire"
)

// Look is one visit to a database's catalog: one or two simple queries on a connection that is outside of a transaction, which they leave as
// it was. It is for one goroutine at a time.
type Look struct {
	last               *Catalog
	forReads           bool
	detailed           bool   // the query under way is for the contents
	answers            []byte // to that
	fingerprint, login string
	cost               time.Duration
}

// ErrLook is in all errors of Answered.
var ErrLook = errors.New("look at the catalog")

// Begin returns a look and its first query. last is what the look before it has built; nil if there was none.
// It is for reads if that one was.
func Begin(last *Catalog) (l *Look, sql string) { return begin(last, last.forReads()) }

// BeginForReads is Begin for a look that also finds what a Chooser needs.
func BeginForReads(last *Catalog) (l *Look, sql string) {
	if !last.forReads() {
		last = nil // its code has not been read for that
	}
	return begin(last, true)
}

func (c *Catalog) forReads() bool { return c != nil && c.choice != nil }

func begin(last *Catalog, forReads bool) (l *Look, sql string) {
	l = &Look{last: last, forReads: forReads}
	switch {
	case last == nil:
		return l, l.details()
	case forReads:
		return l, readsFingerprintQuery
	}
	return l, fingerprintQuery
}

var fingerprintQuery, readsFingerprintQuery = prologue + fingerprint + epilogue, prologue + readsFingerprint + epilogue

func (l *Look) details() string {
	l.detailed = true
	versions := ""
	if l.last != nil {
		versions = l.last.versions
	}
	if l.forReads {
		return prologue + readsFingerprint + readsContents + contents(versions) + epilogue
	}
	return prologue + fingerprint + contents(versions) + epilogue
}

// Answered takes all messages that have answered a query; the ReadyForQuery may be missing. It keeps them until Build: they must not change.
// next is the query to send now, or "" if Build may follow. It fails if the server has sent an error or something else than was asked for;
// the look is then over. It reads no more than the headers of most messages.
func (l *Look) Answered(answers []byte) (next string, err error) {
	begun, ended := false, false
	for rest := answers; len(rest) > 0; {
		var typ byte
		var body []byte
		if typ, body, rest = message(rest); typ == 0 {
			return "", fmt.Errorf("%w: a message is cut off", ErrLook)
		}
		switch {
		case typ == wire.MsgErrorResponse:
			return "", fmt.Errorf("%w: %w", ErrLook, wire.ParseError(body))
		case typ != wire.MsgDataRow:
		case rowKind(body) == rowFingerprint:
			r := columns(nil, body)
			l.fingerprint, l.login, begun = string(r.at(1)), string(r.at(2)), true
		case rowKind(body) == rowEnd:
			micros, _ := strconv.Atoi(string(columns(nil, body).at(1)))
			l.cost, ended = l.cost+time.Duration(max(micros, 0))*time.Microsecond, true
		}
	}
	switch {
	case !begun || !ended || l.fingerprint == "":
		return "", fmt.Errorf("%w: the answer lacks rows", ErrLook)
	case l.detailed:
		l.answers = answers
	case l.fingerprint != l.last.fingerprint:
		return l.details(), nil
	}
	return "", nil
}

// Cost is how long the server has worked on the look, by its own clock.
func (l *Look) Cost() time.Duration { return l.cost }

// Changed reports whether Build has work to do; else it returns at once.
func (l *Look) Changed() bool { return l.detailed }

// Build returns the catalog, after Answered has returned "" and no error. That is the last one itself if nothing has changed. Otherwise it
// takes time in proportion to the database's objects and the code that is new.
func (l *Look) Build() *Catalog {
	var c *Catalog
	switch {
	case l.detailed:
		c = build(l)
	case l.login == l.last.LoginSettings:
		return l.last
	default:
		c = new(*l.last)
	}
	c.LoginSettings = l.login
	return c
}

// message cuts off the first; typ is 0 if it is not whole.
func message(p []byte) (typ byte, body, rest []byte) {
	if len(p) < wire.HeaderSize {
		return 0, nil, nil
	}
	end := 1 + int64(binary.BigEndian.Uint32(p[1:]))
	if end < wire.HeaderSize || end > int64(len(p)) {
		return 0, nil, nil
	}
	return p[0], p[wire.HeaderSize:end], p[end:]
}

// rowKind is the first byte of the first column of a DataRow.
func rowKind(body []byte) byte {
	const at = 2 + 4
	if len(body) <= at {
		return 0
	}
	return body[at]
}

// row has the columns of a DataRow; nil is NULL.
type row [][]byte

func columns(r row, body []byte) row {
	for body = body[min(2, len(body)):]; len(body) >= 4; {
		n := int(int32(binary.BigEndian.Uint32(body)))
		if body = body[4:]; n < 0 || n > len(body) {
			r = append(r, nil)
		} else {
			r, body = append(r, body[:n:n]), body[n:]
		}
	}
	return r
}

func (r row) at(i int) []byte {
	if i < len(r) {
		return r[i]
	}
	return nil
}

func (r row) oid(i int) uint32 { return number(r.at(i)) }

func (r row) is(i int) bool { return r.letter(i) == 't' }

// letter is 0 for an empty column.
func (r row) letter(i int) byte {
	if v := r.at(i); len(v) > 0 {
		return v[0]
	}
	return 0
}

// oids are those of a column with spaces between them, without zeros.
func (r row) oids(i int) (all []uint32) {
	for f := range bytes.FieldsSeq(r.at(i)) {
		if oid := number(f); oid != 0 {
			all = append(all, oid)
		}
	}
	return all
}

func (r row) text(i int) string { return string(r.raw(i)) }

// raw undoes the function of that name: a backslash is doubled, or has three octal digits behind it.
func (r row) raw(i int) []byte {
	v := r.at(i)
	if bytes.IndexByte(v, '\\') < 0 {
		return v
	}
	plain := make([]byte, 0, len(v))
	for at := 0; at < len(v); at++ {
		c := v[at]
		if c == '\\' && at+3 < len(v) && v[at+1] != '\\' {
			c, at = (v[at+1]-'0')<<6|(v[at+2]-'0')<<3|(v[at+3]-'0'), at+3
		} else if c == '\\' {
			at++
		}
		plain = append(plain, c)
	}
	return plain
}

package catalog

import "bytes"

// resultRow has the columns of a DataRow; nil is NULL.
type resultRow [][]byte

func (r resultRow) column(i int) []byte {
	if i < len(r) {
		return r[i]
	}
	return nil
}

// oid returns the number with which a column begins, or 0.
func (r resultRow) oid(i int) (oid uint32) {
	for _, digit := range r.column(i) {
		if digit < '0' || digit > '9' {
			break
		}
		oid = 10*oid + uint32(digit-'0')
	}
	return oid
}

// chunkKey returns the OID that decides to which chunk a row belongs.
func (r resultRow) chunkKey() uint32 {
	if r.firstByte(0) == rowCode {
		return r.oid(2)
	}
	return r.oid(1)
}

func (r resultRow) isTrue(i int) bool { return r.firstByte(i) == 't' }

// firstByte is 0 for an empty column.
func (r resultRow) firstByte(i int) byte {
	if v := r.column(i); len(v) > 0 {
		return v[0]
	}
	return 0
}

// oids parses column i as a list of OIDs that are separated by spaces. It leaves out zeros.
func (r resultRow) oids(i int) (all []uint32) {
	for f := range bytes.FieldsSeq(r.column(i)) {
		if oid := parseUintOrZero(f); oid != 0 {
			all = append(all, oid)
		}
	}
	return all
}

func (r resultRow) text(i int) string { return string(r.unescaped(i)) }

// unescaped returns column i with the escaping of escapedSQL reversed. In the escaped form, a backslash is either doubled or followed by
// three octal digits.
func (r resultRow) unescaped(i int) []byte {
	v := r.column(i)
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

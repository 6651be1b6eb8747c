package catalog

import "bytes"

// row has the columns of a DataRow; nil is NULL.
type row [][]byte

func (r row) at(i int) []byte {
	if i < len(r) {
		return r[i]
	}
	return nil
}

// oid returns the number with which a column begins, or 0.
func (r row) oid(i int) (oid uint32) {
	for _, digit := range r.at(i) {
		if digit < '0' || digit > '9' {
			break
		}
		oid = 10*oid + uint32(digit-'0')
	}
	return oid
}

// key returns the OID that decides to which chunk a row belongs.
func (r row) key() uint32 {
	if r.letter(0) == rowCode {
		return r.oid(2)
	}
	return r.oid(1)
}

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

package request

import (
	"encoding/binary"
	"iter"

	"fencepost/internal/catalog"
	"fencepost/internal/wire"
)

// ParameterTypes yields the OIDs of the parameter types that the text of a Parse declares. The text of a Query has none.
func ParameterTypes(text []byte) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		_, types, _ := cutString(text)
		types = types[min(2, len(types)):] // their count
		for ; len(types) >= 4; types = types[4:] {
			if !yield(binary.BigEndian.Uint32(types)) {
				return
			}
		}
	}
}

// ReachOf returns what the text of a Query or Parse can do through code that it does not show, such as triggers. The type of a
// parameter counts too, because a domain's check can call a function.
func ReachOf(c *catalog.Catalog, text []byte) catalog.Reach {
	reach := c.Reach(text)
	addParameterTypes(&reach, c, text)
	return reach
}

func addParameterTypes(reach *catalog.Reach, c *catalog.Catalog, text []byte) {
	for oid := range ParameterTypes(text) {
		reach.Add(c.Type(oid))
	}
}

// AppendWithSQL appends a copy of the Parse in which sql replaces the client's SQL. The Parse must be well-formed.
func (p Parse) AppendWithSQL(out, sql []byte) []byte {
	_, types, _ := cutString(p.Text)
	out = appendHeader(out, wire.MsgParse, len(p.Name)+1+len(sql)+1+len(types))
	out = append(append(out, p.Name...), 0)
	out = append(append(out, sql...), 0)
	return append(out, types...)
}

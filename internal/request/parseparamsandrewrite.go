package request

import (
	"encoding/binary"
	"iter"

	"fencepost/internal/catalog"
	"fencepost/internal/wire"
)

// ParameterTypes yields the OIDs of the parameter types that a Parse declares. text is the message from its SQL onwards. A Query declares
// none.
func ParameterTypes(text []byte) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		_, types, _ := cutString(text)
		types = types[min(2, len(types)):] // skip the count of the types
		for ; len(types) >= 4; types = types[4:] {
			if !yield(binary.BigEndian.Uint32(types)) {
				return
			}
		}
	}
}

// IndirectEffectsOf returns what the text of a Query or Parse can do indirectly, through code such as triggers. The types of the parameters
// count too, because a domain's check can call a function.
func IndirectEffectsOf(c *catalog.Catalog, text []byte) catalog.SideEffects {
	effects := c.IndirectEffectsOf(text)
	addParameterTypes(&effects, c, text)
	return effects
}

func addParameterTypes(effects *catalog.SideEffects, c *catalog.Catalog, text []byte) {
	for oid := range ParameterTypes(text) {
		effects.Merge(c.ParameterTypeEffects(oid))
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

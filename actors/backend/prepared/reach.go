package prepared

import (
	"bytes"
	"encoding/binary"

	"fencepost/internal/catalog"
)

// Reach is what a text can do through code that it does not show. The text is that of a Query, or of a Parse with its parameter types.
func Reach(c *catalog.Catalog, text []byte) catalog.Reach {
	r := c.Reach(text)
	AddTypes(&r, c, text)
	return r
}

// AddTypes adds what the parameter types of a Parse reach.
func AddTypes(r *catalog.Reach, c *catalog.Catalog, text []byte) {
	_, types, _ := bytes.Cut(text, []byte{0})
	for types = types[min(2, len(types)):]; len(types) >= 4; types = types[4:] {
		r.Add(c.Type(binary.BigEndian.Uint32(types)))
	}
}

// Reach is that of a statement of the client's. read is false if its text is not kept.
func (n *Names) Reach(c *catalog.Catalog, name []byte) (r catalog.Reach, read bool) {
	if len(name) == 0 {
		if !n.kept {
			return r, !n.exists
		}
		return Reach(c, n.text), true
	}
	o := n.byName[string(significant(name))]
	if o == nil {
		return r, true // no server has it, unless SQL has made it
	}
	if c == nil || o.st.reachBy != c.Identity() {
		o.st.reach = Reach(c, []byte(o.st.text))
		o.st.reachBy = c.Identity()
	}
	return o.st.reach, true
}

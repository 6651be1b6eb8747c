package catalog

import (
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// identifier is a name that many objects may have, such as that of a table in the schema of each tenant.
type identifier struct {
	text  string
	hash  sqltext.Hash // by nameOf
	isOdd bool
}

type qualifiedName struct {
	schema uint32
	name   int32 // in builder.identifiers
}

// intern returns the index of a name in b.identifiers.
func (b *builder) intern(name []byte) int32 {
	index := b.identifierIndex[string(name)]
	if index == 0 {
		text := string(name)
		index = b.identifiers.add(identifier{text, nameOf(text), isOdd(text)})
		b.identifierIndex[text] = index
	}
	return index
}

// spell returns "" for the name of an object that has no row.
func (b *builder) spell(q qualifiedName) string {
	if q.name == 0 {
		return ""
	}
	return b.text(rowSchema, q.schema) + "." + b.identifiers.at(q.name).text
}

// nameObject lets a name stand for a relation or type.
func (b *builder) nameObject(o object, name *identifier) {
	as := allRoles &^ (call.set() | attribute.set() | define.set())
	n := b.of(o, read)
	b.connect(b.byName(name.hash, read), sameRole, n, as)
	if name.isOdd {
		b.connect(b.byName(oddName, read), sameRole, n, as)
	}
	if o.oid >= firstUserOID {
		b.connect(b.byName(anyName, read), sameRole, n, as)
	}
}

func (b *builder) nameFunction(n node, name string, f *function, isUnary bool) {
	b.name(name, call, n)
	b.names.get(nameOf(name)).callable = true
	b.runs(b.byName(anyName, call), n)
	if f.known() {
		b.runs(b.byName(nameOf(name)^amongKnown, call), n)
	}
	if isUnary {
		b.name(name, attribute, n)
	}
}

// impliedOperators are those that words of SQL's look up by name.
var impliedOperators = [][2]string{{"like", "~~ !~~"}, {"ilike", "~~* !~~*"}, {"similar", "~ !~"}, {"between", "< <= > >="}, {"in", "= <>"},
	{"case", "="}, {"nullif", "="}, {"distinct", "="}, {"using", "="}, {"natural", "="}}

func (b *builder) nameOperator(n node, name string) {
	b.name(name, read, n)
	for _, implied := range impliedOperators {
		if slices.Contains(strings.Fields(implied[1]), name) {
			b.name(implied[0], read, n)
		}
	}
}

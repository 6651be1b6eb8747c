package catalog

import (
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// internedName is a name that is stored once, because many objects may have it. An example is a table that exists in the schema of each
// tenant.
type internedName struct {
	text      string
	hash      sqltext.Hash // lookupHash(text)
	isNonWord bool
}

type qualifiedName struct {
	schema uint32
	name   int32 // index in graphBuilder.identifiers
}

// internName returns the index of a name in b.identifiers, and adds the name if it is missing.
func (b *graphBuilder) internName(name []byte) int32 {
	index := b.identifierIndex[string(name)]
	if index == 0 {
		text := string(name)
		index = b.identifiers.add(internedName{text, lookupHash(text), isNonWordName(text)})
		b.identifierIndex[text] = index
	}
	return index
}

// formatQualifiedName returns q as "schema.name". It returns "" for the zero value, which is the name of an object that has no fetched row.
func (b *graphBuilder) formatQualifiedName(q qualifiedName) string {
	if q.name == 0 {
		return ""
	}
	return b.nameByOID(rowSchema, q.schema) + "." + b.identifiers.at(q.name).text
}

// registerObjectName links a name to the relation or type o, so that a use of the name, such as a read, counts as the same use of the
// object. Uses as a call, as an attribute or in DDL are not linked.
func (b *graphBuilder) registerObjectName(o objectID, name *internedName) {
	as := allNameUses &^ (useCall.asSet() | useAttribute.asSet() | useDDL.asSet())
	n := b.objectNode(o, useRead)
	b.addEdge(b.nameNode(name.hash, useRead), sameUseKind, n, as)
	if name.isNonWord {
		b.addEdge(b.nameNode(nonWordName, useRead), sameUseKind, n, as)
	}
	if o.oid >= firstUserOID {
		b.addEdge(b.nameNode(anyName, useRead), sameUseKind, n, as)
	}
}

func (b *graphBuilder) registerFunctionName(n graphNode, name string, f *functionInfo, isUnary bool) {
	b.registerName(name, useCall, n)
	b.names.get(lookupHash(name)).callable = true
	b.addCallEdge(b.nameNode(anyName, useCall), n)
	if f.isInStatelessExtension() {
		b.addCallEdge(b.nameNode(lookupHash(name)^statelessExtensionSalt, useCall), n)
	}
	if isUnary {
		b.registerName(name, useAttribute, n)
	}
}

// impliedOperators pairs SQL keywords with the operators that they imply. The server looks these operators up by name, so they may be
// user-defined.
var impliedOperators = [][2]string{{"like", "~~ !~~"}, {"ilike", "~~* !~~*"}, {"similar", "~ !~"}, {"between", "< <= > >="}, {"in", "= <>"},
	{"case", "="}, {"nullif", "="}, {"distinct", "="}, {"using", "="}, {"natural", "="}}

func (b *graphBuilder) registerOperatorName(n graphNode, name string) {
	b.registerName(name, useRead, n)
	for _, implied := range impliedOperators {
		if slices.Contains(strings.Fields(implied[1]), name) {
			b.registerName(implied[0], useRead, n)
		}
	}
}

package catalog

import (
	"slices"
	"strings"
)

// row takes one row, and its body if it has code. sections.go and queries.go have the columns.
func (b *builder) row(r row, body *body) {
	switch kind := r.letter(0); kind {
	case rowSchema, rowLanguage, rowExtension:
		b.texts[[2]uint32{uint32(kind), r.oid(1)}] = r.text(2)
		if kind == rowExtension && !isKnownExtension(r.text(2)) {
			b.c.hasUnknownExtension = true
		}
	case rowMember:
		b.members[r.oid(1)] = b.text(rowExtension, r.oid(2))
	case rowBuiltin:
		name, symbol := r.text(2), r.text(3)
		b.builtins[r.oid(1)], b.symbols[symbol] = name, name
		if does := builtin(name) &^ depends; does != 0 {
			b.c.builtins[r.oid(1)] = does
		}
	case rowSetting:
		b.c.settable[strings.ToLower(r.text(1))] = r.is(2)
	case rowFunction:
		b.function(r)
	case rowRelation:
		b.relation(r)
	case rowType:
		b.typ(r)
	case rowColumn:
		b.column(r)
	case rowOperator:
		o := object{anOperator, r.oid(1)}
		n := b.of(o, read)
		b.nameOperator(n, r.text(2))
		b.c.operatorNames[r.text(2)] = true
		if f := b.functions[r.oid(3)]; f == nil || f.language != "c" || f.volatile { // else one || of an extension's would make all pay
			b.calls(n, "operator "+r.text(2), r.oid(3))
		}
		b.calls(n, "operator "+r.text(2), b.estimators(r)...)
		b.operators[o.oid] = r.oid(3)
		b.uses(n, anOperator, read, r.oids(4)...) // the planner may take the commutator or negator
	case rowAggregate:
		n := b.of(object{aFunction, r.oid(1)}, call)
		b.calls(n, "", r.oids(2)...)
		b.uses(n, aType, read, r.oids(3)...)
	case rowRange:
		n := b.of(object{aType, r.oid(1)}, read)
		b.calls(n, "type "+b.spell(b.types[r.oid(1)]), b.scripted(r.oids(2))...)
		b.uses(n, aType, read, r.oid(3))
		if multirange := r.oid(4); multirange != 0 {
			b.runs(b.of(object{aType, multirange}, read), n)
		}
	case rowMachinery:
		b.calls(b.anywhere, r.text(6), b.scripted([]uint32{r.oid(4), b.operators[r.oid(5)]})...)
	case rowEvent:
		from := b.atLogin
		if !r.is(4) {
			from = b.byName(eventName, define)
		}
		b.calls(from, "event trigger "+r.text(2), r.oid(3))
	case rowChild:
		b.child(r.oid(1), r.oid(2))
		b.c.needsCustomPlans = true
	case rowIndexType:
		b.c.needsCustomPlans = true
	case rowForeignKey:
		b.foreignKey(r)
	case rowForeign:
		b.does(b.table(r.oid(1), read), external)
		b.calls(b.table(r.oid(1), read), "foreign table "+b.spell(b.relations[r.oid(1)].qualifiedName), b.handlers[r.oid(2)])
	case rowWrapper:
		b.handlers[r.oid(1)] = r.oid(2)
	case rowIdentity:
		b.does(b.table(r.oid(2), identities), Draws)
	case rowCached:
		b.c.cached = true
	case rowCode:
		b.code(r, &body.code)
	}
}

func (b *builder) text(kind byte, oid uint32) string { return b.texts[[2]uint32{uint32(kind), oid}] }

func (b *builder) table(oid uint32, as role) node { return b.of(object{aRelation, oid}, as) }

// uses notes that a node uses those of some objects that are not built in.
func (b *builder) uses(from node, class class, as role, oids ...uint32) {
	for _, oid := range oids {
		if oid >= firstUserOID {
			b.runs(from, b.of(object{class, oid}, as))
		}
	}
}

// calls notes that a node runs functions, by way of something that has a name unless the node is a function itself.
func (b *builder) calls(from node, name string, oids ...uint32) {
	c := &code{}
	for _, oid := range oids {
		if oid >= firstUserOID || b.builtins[oid] != "" {
			c.refs = append(c.refs, ref{object: object{aFunction, oid}, as: call.set()})
		}
	}
	if c.refs == nil {
		return
	}
	if name != "" || b.piece(from) == nil {
		through := b.add(pieceVertex, b.pieces.add(piece{name: name}))
		b.runs(from, through)
		from = through
	}
	b.links = append(b.links, link{node: from, code: c})
}

// scripted are those of some functions that are neither in C nor known. Extensions declare the machinery of their types and indexes without care for
// its volatility; to take that for Opaque would make every statement of the database pay.
func (b *builder) scripted(oids []uint32) []uint32 {
	return slices.DeleteFunc(oids, func(oid uint32) bool { f := b.functions[oid]; return f != nil && f.language == "c" || f.known() })
}

// estimators are the users' functions with which the planner estimates an operator's selectivity. The built-in ones are STABLE because
// they read statistics, but give no value to a plan.
func (b *builder) estimators(operator row) []uint32 {
	return b.scripted(slices.DeleteFunc(operator.oids(5), func(oid uint32) bool { return oid < firstUserOID }))
}

func (b *builder) function(r row) {
	const catalogSchema = 11
	oid, name := r.oid(1), r.text(2)
	f := &function{schema: b.text(rowSchema, r.oid(3)), language: b.text(rowLanguage, r.oid(4)), extension: b.members[oid], immutable: r.letter(5) == 'i', volatile: r.letter(5) == 'v',
		symbol: r.text(8)}
	b.functions[oid] = f
	o := object{aFunction, oid}
	n := b.of(o, call)
	b.nameFunction(n, name, f, r.is(6))
	b.setPiece(n, piece{name: f.schema + "." + name, function: true, immutable: f.immutable && !f.known(), extension: f.extension})
	b.uses(n, aType, read, r.oids(7)...)
	if words.get(nameOf(name)).isExternal() {
		b.does(n, external)
	}
	if r.is(9) {
		b.does(n, SetsLocal)
	}
	switch f.language {
	case "c":
		b.links = append(b.links, link{node: n, code: compiled(f, name)})
	case "internal":
		c := &code{}
		b.builtin(c, b.symbols[f.symbol], ref{})
		b.links = append(b.links, link{node: n, code: c})
	default:
		if f.extension != "" {
			break
		}
		b.does(n, Replaceable)
		if f.volatile {
			b.does(n, callsVolatile)
		}
		b.does(n, ofTypes(r.oids(7)...))
	}
	// SQL's grammar calls functions of pg_catalog without their names: AT TIME ZONE, TRIM, OVERLAPS.
	if w := words.get(nameOf(name)); r.oid(3) == catalogSchema && w != nil && w.callable && f.extension == "" {
		b.calls(b.anywhere, "an overload in pg_catalog", oid)
	}
}

func (b *builder) relation(r row) {
	if r.letter(4) == 'S' { // A sequence runs nothing.
		return
	}
	oid := r.oid(1)
	table := relation{qualifiedName{r.oid(3), b.intern(r.raw(2))}, r.oid(6), r.letter(4), r.is(5)}
	b.relations[oid] = table
	// The rows of columns come first, and have made a vertex for their relation.
	_, hasUserTypes := b.objects[aRelation][oid]
	switch {
	case table.rowType == 0:
	case hasUserTypes:
		b.runs(b.of(object{aType, table.rowType}, read), b.table(oid, columnTypes))
		b.linkShadowingType(object{aType, table.rowType}, r.text(2))
	default:
		b.plainRowTypes[table.rowType] = true
	}
	b.nameObject(object{aRelation, oid}, b.identifiers.at(table.name))
	if oid < firstUserOID { // pg_settings
		b.does(b.table(oid, update), SetsAny|SetsLocal)
	}
}

func (b *builder) typ(r row) {
	o, element, base := object{aType, r.oid(1)}, r.oid(4), r.oid(5)
	if base == 0 && b.plainRowTypes[element] {
		return
	}
	index := b.intern(r.raw(2))
	b.types[o.oid] = qualifiedName{r.oid(3), index}
	name := b.identifiers.at(index)
	b.nameObject(o, name)
	b.names.get(name.hash).callable = true
	b.uses(b.of(o, read), aType, read, element, base)
	b.uses(b.of(o, defaults), aType, defaults, element, base)
	b.linkShadowingType(o, name.text)
}

// linkShadowingType lets every statement reach the checks and the default of a type that has the name of one of shadowableTypes. Any table
// can get a column of that type while the catalog stays current.
func (b *builder) linkShadowingType(o object, name string) {
	if slices.Contains(shadowableTypes, name) {
		b.connect(b.anywhere, read.set(), b.of(o, read), read.set()|defaults.set())
	}
}

func (b *builder) column(r row) {
	b.uses(b.table(r.oid(1), columnTypes), aType, read, r.oid(2))
	b.uses(b.table(r.oid(1), defaults), aType, defaults, r.oid(2))
}

// partitionsShareIdentities is the first version of PostgreSQL in which a partition has the identity columns of its parent.
const partitionsShareIdentities = 170000

func (b *builder) child(child, parent uint32) {
	if _, found := b.relations[parent]; !found { // an index
		return
	}
	above, below := b.table(parent, read), b.table(child, read)
	b.connect(above, sameRole, below, read.set()|insert.set()|update.set()|remove.set()|truncate.set()|maintain.set()|planned.set())
	if b.relations[parent].kind != 'p' {
		return
	}
	inherited := bounds.set()
	if b.c.snapshot.source.version >= partitionsShareIdentities {
		inherited |= identities.set()
	}
	b.connect(below, sameRole, above, inherited)
	// A row may move to another partition, whose defaults do not run.
	b.connect(above, sameRole, below, arrive.set())
	b.connect(above, update.set(), below, remove.set()|arrive.set())
}

func (b *builder) foreignKey(r row) {
	table, referenced := r.oid(2), r.oid(3)
	b.runs(b.table(referenced, truncate), b.table(table, truncate))
	// The server checks a foreign key with a query of the other table.
	b.connect(b.table(table, read), arrive.set()|update.set(), b.table(referenced, read), planned.set())
	b.connect(b.table(referenced, read), update.set()|remove.set(), b.table(table, read), planned.set())
	for i, as := range []role{update, remove} {
		switch action := r.letter(4 + i); action {
		case 'c':
			b.runs(b.table(referenced, as), b.table(table, as))
		case 'd':
			b.runs(b.table(referenced, as), b.table(table, defaults))
			fallthrough
		case 'n':
			b.runs(b.table(referenced, as), b.table(table, update))
		}
	}
}

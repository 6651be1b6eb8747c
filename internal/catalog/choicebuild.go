package catalog

import (
	"cmp"
	"hash/maphash"
	"maps"
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// choiceBuilder makes a choice of the rows of a look, each after the builder has had it. Its graph has a node for each object and for each
// name in a usage; a node has the highest reason of all that it needs.
type choiceBuilder struct {
	b    *builder
	c    *choice
	last map[codeKey]*needs

	nodes     []choiceNode
	objects   map[object]int32
	names     table[[usages]int32]
	rowTypes  map[uint32]uint32 // by relation
	builtins  map[uint32]string // the immutable ones that may be about the server
	symbols   map[string]string // the same by their symbols in C
	unlogged  map[uint32]bool
	machinery [][4]uint32 // of casts and operator classes: two types, a function or an operator
	links     []choiceLink
}

type choiceNode struct {
	stays   Reason
	missing bool // no row has described the object
	users   []int32
}

type choiceLink struct {
	node int32
	*needs
}

// anyRead is the node of what may run in any statement.
const anyRead = 0

func newChoiceBuilder(b *builder) *choiceBuilder {
	g := &choiceBuilder{b: b, last: cmp.Or(b.last.choice, noChoice).needs, nodes: make([]choiceNode, 1), objects: map[object]int32{},
		rowTypes: map[uint32]uint32{}, builtins: map[uint32]string{}, symbols: map[string]string{}, unlogged: map[uint32]bool{},
		c: &choice{types: map[uint32]Reason{}, settable: b.c.settable, seed: maphash.MakeSeed(), needs: map[codeKey]*needs{}}}
	g.note(g.byName(sqltext.HashOf("information_schema"), asSchema), Server)
	return g
}

func (g *choiceBuilder) note(node int32, r Reason) { g.nodes[node].stays = max(g.nodes[node].stays, r) }

func (g *choiceBuilder) of(o object) int32 {
	if g.objects[o] == 0 {
		g.objects[o], g.nodes = int32(len(g.nodes)), append(g.nodes, choiceNode{missing: true})
	}
	return g.objects[o]
}

// described is the node of an object that has a row.
func (g *choiceBuilder) described(class class, oid uint32) int32 {
	n := g.of(object{class, oid})
	g.nodes[n].missing = false
	return n
}

func (g *choiceBuilder) byName(name sqltext.Hash, as usage) int32 {
	at := g.names.put(name)
	if at[as] == 0 {
		at[as], g.nodes = int32(len(g.nodes)), append(g.nodes, choiceNode{})
	}
	return at[as]
}

func (g *choiceBuilder) edge(user, used int32) {
	g.nodes[used].users = append(g.nodes[used].users, user)
}

// name lets a name stand for a node in some usages.
func (g *choiceBuilder) name(name string, node int32, all ...usage) {
	for _, as := range all {
		if g.edge(g.byName(sqltext.HashOf(name), as), node); !isASCII(name) {
			g.edge(g.byName(foreignName, as), node)
		}
	}
}

// uses notes that a node needs objects. The built-in types and operators are all alike.
func (g *choiceBuilder) uses(node int32, class class, oids ...uint32) {
	for _, oid := range oids {
		switch {
		case oid >= firstUserOID:
			g.edge(node, g.of(object{class, oid}))
		case class == aRelation:
			g.note(node, Server)
		case class == aFunction:
			g.builtin(node, cmp.Or(g.b.builtins[oid], g.builtins[oid]))
		}
	}
}

// builtin notes a call of a built-in function by its name, which is "" if it is plainly immutable.
func (g *choiceBuilder) builtin(node int32, name string) {
	if w := words.get(sqltext.HashOf(name)); w != nil && w.callable && !w.grammar {
		g.note(node, w.stays)
	} else if name != "" {
		g.note(node, Unknown)
	}
}

func (g *choiceBuilder) row(r row) {
	switch r.letter(0) {
	case rowUnlogged:
		g.unlogged[r.oid(1)] = true
	case rowSystem:
		g.note(g.byName(sqltext.HashOf(r.text(1)), asRelation), Server)
	case rowSign:
		g.byName(sqltext.HashOf(string(r.at(1))), asOperator)
	case rowImmutable:
		g.builtins[r.oid(1)], g.symbols[r.text(3)] = r.text(2), r.text(2)
	case rowMachinery:
		g.machinery = append(g.machinery, [4]uint32{r.oid(1), r.oid(2), r.oid(3), r.oid(4)})
	case rowSchema:
		g.byName(sqltext.HashOf(r.text(2)), asSchema)
	case rowFunction:
		g.function(r)
	case rowRelation:
		g.relation(r)
	case rowType:
		g.typ(r)
	case rowColumn: // the checks of a domain run when a value is made to fit a column's type
		if rowType := g.rowTypes[r.oid(1)]; rowType != 0 {
			g.uses(g.of(object{aType, rowType}), aType, r.oid(3))
		}
	case rowOperator:
		g.operator(r)
	case rowAggregate:
		n := g.of(object{aFunction, r.oid(1)})
		g.uses(n, aFunction, r.oids(2)...)
		g.uses(n, aType, r.oids(3)...)
	case rowRange:
		n := g.of(object{aType, r.oid(1)})
		g.uses(n, aFunction, g.b.scripted(r.oids(2))...)
		if g.uses(n, aType, r.oid(3)); r.oid(4) != 0 {
			g.edge(g.of(object{aType, r.oid(4)}), n)
		}
	case rowChild:
		if _, found := g.b.relations[r.oid(2)]; found {
			g.uses(g.of(object{aRelation, r.oid(2)}), aRelation, r.oid(1))
		}
	case rowCode:
		g.code(r)
	}
}

// takingRows are the pseudo-types that a row fits: record, any, anyelement, anynonarray, anycompatible, anycompatiblenonarray.
var takingRows = []uint32{2249, 2276, 2283, 2776, 5077, 5079}

func (g *choiceBuilder) function(r row) {
	n, f, name, types := g.described(aFunction, r.oid(1)), g.b.functions[r.oid(1)], r.text(2), r.oids(7)
	g.name(name, n, asFunction)
	if r.is(6) && len(types) > 0 {
		if g.name(name, n, asScalarField); types[0] >= firstUserOID || slices.Contains(takingRows, types[0]) {
			g.name(name, n, asRowField)
		}
	}
	g.uses(n, aType, types...)
	switch {
	case f.language == "internal" && f.symbol == "aggregate_dummy": // it has a row of its own
	case f.volatile:
		g.note(n, Volatile)
	case f.language == "internal":
		g.builtin(n, cmp.Or(g.b.symbols[f.symbol], g.symbols[f.symbol]))
	case f.language == "c" && (f.immutable || slices.Contains(alikeExtensions, f.extension)), f.language == "sql", f.language == "plpgsql":
	default:
		g.note(n, Unknown)
	}
	// SQL's grammar calls functions of pg_catalog without their names.
	if w := words.get(sqltext.HashOf(name)); f.schema == "pg_catalog" && w != nil && w.callable && f.extension == "" {
		g.edge(anyRead, n)
	}
}

func (g *choiceBuilder) relation(r row) {
	if r.oid(1) < firstUserOID {
		return
	}
	n := g.described(aRelation, r.oid(1))
	switch g.name(r.text(2), n, asRelation); {
	case r.letter(4) == 'S':
		g.note(n, Sequence)
	case r.letter(4) == 'f', g.unlogged[r.oid(1)]:
		g.note(n, Unreplicated)
	}
}

func (g *choiceBuilder) typ(r row) {
	n := g.described(aType, r.oid(1))
	g.c.types[r.oid(1)] = Anywhere
	g.uses(n, aType, r.oids(5)...)
	g.name(r.text(2), n, asType)
	if table := r.oid(4); table != 0 {
		g.rowTypes[table] = r.oid(1)
		g.edge(g.of(object{aRelation, table}), n)
	} else {
		g.name(r.text(2), n, asFunction, asScalarField)
	}
}

func (g *choiceBuilder) operator(r row) {
	n, name := g.described(anOperator, r.oid(1)), string(r.at(2))
	g.name(name, n, asOperator)
	for _, implied := range impliedOperators {
		if slices.Contains(strings.Fields(implied[1]), name) {
			g.name(implied[0], n, asOperator)
		}
	}
	g.uses(n, aFunction, r.oid(3))
	g.uses(n, aFunction, g.b.scripted(slices.DeleteFunc(r.oids(5), func(oid uint32) bool { return oid < firstUserOID }))...)
	g.uses(n, anOperator, r.oids(4)...)
}

// code takes a body or an expression, if a read can run it.
func (g *choiceBuilder) code(r row) {
	const commandSelect = 1
	key, owner, f := codeKey{r.letter(1), r.oid(2)}, object{aRelation, r.oid(4)}, g.b.functions[r.oid(4)]
	table, runs := g.b.relations[owner.oid], false
	switch key.kind {
	case codeSource, codeAtomic, codeArguments:
		owner.class, runs = aFunction, f != nil && !f.volatile && (key.kind != codeSource || f.language == "sql" || f.language == "plpgsql")
	case codeDomainCheck:
		owner.class, runs = aType, true
	case codeDefault:
		runs = g.b.generated[[2]uint32{owner.oid, r.oid(5)}] == 'v'
	case codePolicy:
		runs = r.letter(5) == 'r' || r.letter(5) == '*'
	case codeRule:
		runs = r.oid(5) == commandSelect && table.kind != 'm'
	}
	if !runs {
		return
	}
	n := g.last[key]
	switch {
	case r.at(7) != nil && key.kind == codeSource:
		n = sourceNeeds(r.raw(7), f.language == "plpgsql").compact()
	case r.at(7) != nil:
		n = treeNeeds(r.raw(7)).compact()
	case n == nil || g.b.c.codes[key] == nil:
		g.b.incomplete, n = true, &needs{stays: Unknown}
	}
	if g.c.needs[key] = n; key.kind != codePolicy || table.protected {
		g.links = append(g.links, choiceLink{g.of(owner), n})
	}
}

func sourceNeeds(body []byte, pl bool) *needs {
	s := scanner{needs: &needs{}, l: sqltext.Lex(body), pl: pl}
	if s.run(); s.l.Unsure || s.stays == Unreadable {
		return &needs{stays: Unknown}
	}
	s.needs.stays = s.stays
	return s.needs
}

// compact makes n fit for keeping.
func (n *needs) compact() *needs {
	slices.SortFunc(n.names, func(a, b need) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.as, b.as)) })
	slices.SortFunc(n.objects, func(a, b object) int { return cmp.Or(cmp.Compare(a.oid, b.oid), cmp.Compare(a.class, b.class)) })
	n.names, n.objects = slices.Clone(slices.Compact(n.names)), slices.Clone(slices.Compact(n.objects))
	return n
}

func (g *choiceBuilder) link(l choiceLink) {
	g.note(l.node, l.stays)
	for _, o := range l.objects {
		g.uses(l.node, o.class, o.oid)
	}
	for _, name := range l.settings {
		g.note(l.node, g.c.setting([]byte(name)))
	}
	for _, n := range l.names {
		if at := g.names.get(n.name); at != nil && at[n.as] != 0 {
			g.edge(l.node, at[n.as])
		} else if n.certain {
			g.note(l.node, Unknown)
		}
	}
}

// linkMachinery gives casts and operator classes, which run without being named, to the first of their types that is a user's.
func (g *choiceBuilder) linkMachinery() {
	for _, m := range g.machinery {
		user := int32(anyRead)
		if i := slices.IndexFunc(m[:2], func(oid uint32) bool { return oid >= firstUserOID }); i >= 0 {
			user = g.of(object{aType, m[i]})
		}
		g.uses(user, aFunction, g.b.scripted([]uint32{m[2], g.b.operators[m[3]]})...)
	}
}

func (g *choiceBuilder) finish() *choice {
	for _, l := range g.links {
		g.link(l)
	}
	g.linkMachinery()
	var work []int32
	for i := range g.nodes {
		if g.nodes[i].missing {
			g.note(int32(i), Unknown)
		}
		if g.nodes[i].stays != Anywhere {
			work = append(work, int32(i))
		}
	}
	for ; len(work) > 0; work = work[1:] {
		n := g.nodes[work[0]]
		for _, user := range n.users {
			if g.nodes[user].stays < n.stays {
				g.nodes[user].stays, work = n.stays, append(work, user)
			}
		}
	}
	c := g.c
	for _, s := range g.names.slots {
		if s.at == 0 {
			continue
		}
		m := c.names.put(s.name)
		for as, node := range g.names.values[s.at-1] {
			if node == 0 {
				continue
			}
			if m.known, m.stays[as] = m.known|1<<as, g.nodes[node].stays; m.stays[as] != Anywhere {
				c.suspect |= 1 << as
			}
		}
	}
	for _, oid := range slices.Sorted(maps.Keys(c.types)) {
		c.types[oid] = g.nodes[g.objects[object{aType, oid}]].stays
	}
	c.always = g.nodes[anyRead].stays
	return c
}

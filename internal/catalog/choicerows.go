package catalog

import (
	"cmp"
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// row takes one row, and its body if it has code. sections.go and queries.go have the columns.
func (g *choiceBuilder) row(r row, body *body) {
	switch r.letter(0) {
	case rowSystem:
		if r.text(1) == "pg_sequences" {
			g.sequencesView = r.oid(2)
		}
		g.uses(g.byName(sqltext.HashOf(r.text(1)), asRelation), aRelation, r.oid(2))
	case rowSign:
		g.byName(sqltext.HashOf(string(r.at(1))), asOperator)
	case rowImmutable:
		g.builtins[r.oid(1)], g.symbols[r.text(3)] = r.text(2), r.text(2)
	case rowMachinery:
		g.machinery = append(g.machinery, [4]uint32{r.oid(2), r.oid(3), r.oid(4), r.oid(5)})
	case rowSchema:
		g.byName(sqltext.HashOf(r.text(2)), asSchema)
	case rowFunction:
		g.function(r)
	case rowRelation:
		g.relation(r)
	case rowType:
		g.typ(r)
	case rowColumn: // the checks of a domain run when a value is made to fit a column's type
		if rowType := g.b.relations[r.oid(1)].rowType; rowType != 0 {
			g.uses(g.of(object{aType, rowType}), aType, r.oid(2))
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
		g.code(r, body.needs)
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
	case f.volatile, f.createsState(name):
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
	name := r.text(2)
	g.name(name, n, asRelation)
	if oid := r.oid(6); oid != 0 {
		rowType := g.described(aType, oid)
		g.name(name, rowType, asType)
		g.edge(n, rowType)
		g.linkShadowingType(rowType, name)
	}
	switch {
	case r.letter(4) == 'S':
		g.note(n, Sequence)
	case r.letter(4) == 'f', r.is(7):
		g.note(n, Unreplicated)
	}
}

func (g *choiceBuilder) typ(r row) {
	n := g.described(aType, r.oid(1))
	g.uses(n, aType, r.oid(4), r.oid(5))
	g.name(r.text(2), n, asType, asFunction, asScalarField)
	g.linkShadowingType(n, r.text(2))
}

// linkShadowingType does for reads what builder.linkShadowingType does for the effects of statements.
func (g *choiceBuilder) linkShadowingType(node int32, name string) {
	if slices.Contains(shadowableTypes, name) {
		g.edge(anyRead, node)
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
	g.uses(n, aFunction, g.b.estimators(r)...)
	g.uses(n, anOperator, r.oids(4)...)
}

// readsMayRun reports whether a read may run the node tree of a rowCode, as far as that row alone can tell.
func readsMayRun(r row) bool {
	switch detail := r.letter(5); r.letter(1) {
	case codeAtomic, codeArguments, codeDomainCheck:
		return true
	case codeDefault:
		return detail == 'v'
	case codePolicy:
		return detail == 'r' || detail == '*'
	case codeRule:
		return detail == selectRule
	}
	return false
}

// code takes a body or an expression. n is nil if no read can run it.
func (g *choiceBuilder) code(r row, n *needs) {
	if n == nil {
		return
	}
	owner, runs := object{aRelation, r.oid(4)}, true
	switch r.letter(1) {
	case codeSource, codeAtomic, codeArguments:
		f := g.b.functions[owner.oid]
		owner.class = aFunction
		runs = f != nil && !f.volatile
	case codeDomainCheck:
		owner.class = aType
	case codePolicy:
		runs = g.b.relations[owner.oid].protected
	case codeRule:
		runs = g.b.relations[owner.oid].kind != 'm'
	}
	if !runs {
		return
	}
	if g.sharedNeeds[n] == 0 {
		g.sharedNeeds[n] = g.nodes.add(choiceNode{})
		g.links = append(g.links, choiceLink{g.sharedNeeds[n], n})
	}
	g.edge(g.of(owner), g.sharedNeeds[n])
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

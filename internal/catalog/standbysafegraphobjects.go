package catalog

import (
	"cmp"
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// addRow adds one row to the graph. body is the analysis of the row's code, if it has any. The columns are defined in systemcatalogqueries.go and
// fetchqueries.go.
func (g *standbySafetyBuilder) addRow(r resultRow, body *analyzedBody) {
	switch r.firstByte(0) {
	case rowSystemRelation:
		if r.text(1) == "pg_sequences" {
			g.pgSequencesOID = r.oid(2)
		}
		g.linkObjects(g.nameNode(sqltext.HashName(r.text(1)), asRelation), classRelation, r.oid(2))
	case rowBuiltinOperator:
		g.nameNode(sqltext.HashName(string(r.column(1))), asOperator)
	case rowImmutableBuiltin:
		g.builtinNameByOID[r.oid(1)], g.builtinNameBySymbol[r.text(3)] = r.text(2), r.text(2)
	case rowCastOrOpClass:
		g.castsAndOpClasses = append(g.castsAndOpClasses, [4]uint32{r.oid(2), r.oid(3), r.oid(4), r.oid(5)})
	case rowSchema:
		g.nameNode(sqltext.HashName(r.text(2)), asSchema)
	case rowFunction:
		g.addFunction(r)
	case rowRelation:
		g.addRelation(r)
	case rowType:
		g.addType(r)
	case rowColumn: // a domain's checks run when a value is coerced to a column's type
		if rowType := g.b.relations[r.oid(1)].rowType; rowType != 0 {
			g.linkObjects(g.objectNode(objectID{classType, rowType}), classType, r.oid(2))
		}
	case rowOperator:
		g.addOperator(r)
	case rowAggregate:
		n := g.objectNode(objectID{classFunction, r.oid(1)})
		g.linkObjects(n, classFunction, r.oids(2)...)
		g.linkObjects(n, classType, r.oids(3)...)
	case rowRange:
		n := g.objectNode(objectID{classType, r.oid(1)})
		g.linkObjects(n, classFunction, g.b.withoutTrustedFunctions(r.oids(2))...)
		g.linkObjects(n, classType, r.oid(3))
		if r.oid(4) != 0 {
			g.addEdge(g.objectNode(objectID{classType, r.oid(4)}), n)
		}
	case rowInherits:
		if _, found := g.b.relations[r.oid(2)]; found {
			g.linkObjects(g.objectNode(objectID{classRelation, r.oid(2)}), classRelation, r.oid(1))
		}
	case rowCode:
		g.addCodeRow(r, body.standbyDeps)
	}
}

// rowAcceptingPseudoTypes are the OIDs of the pseudo-types that accept a row: record, any, anyelement, anynonarray, anycompatible and
// anycompatiblenonarray.
var rowAcceptingPseudoTypes = []uint32{2249, 2276, 2283, 2776, 5077, 5079}

func (g *standbySafetyBuilder) addFunction(r resultRow) {
	n, f, name, types := g.defineObject(classFunction, r.oid(1)), g.b.functions[r.oid(1)], r.text(2), r.oids(7)
	g.registerName(name, n, asFunction)
	if r.isTrue(6) && len(types) > 0 {
		g.registerName(name, n, asScalarField)
		if types[0] >= firstUserOID || slices.Contains(rowAcceptingPseudoTypes, types[0]) {
			g.registerName(name, n, asRowField)
		}
	}
	g.linkObjects(n, classType, types...)
	switch {
	case f.language == "internal" && f.symbol == "aggregate_dummy": // an aggregate, which has a rowAggregate of its own
	case f.volatile, f.createsProcessState(name):
		g.raiseReason(n, CallsVolatileFunction)
	case f.language == "internal":
		g.addBuiltinCall(n, cmp.Or(g.b.builtinNameBySymbol[f.symbol], g.builtinNameBySymbol[f.symbol]))
	case f.language == "c" && (f.immutable || slices.Contains(standbySafeExtensions, f.extension)), f.language == "sql", f.language == "plpgsql":
	default:
		g.raiseReason(n, UsesUnknownObject)
	}
	// SQL's grammar can call a function of pg_catalog although the text does not name it.
	if w := builtinWords.get(sqltext.HashName(name)); f.schema == "pg_catalog" && w != nil && w.isCallable && f.extension == "" {
		g.addEdge(everyReadNode, n)
	}
}

func (g *standbySafetyBuilder) addRelation(r resultRow) {
	if r.oid(1) < firstUserOID {
		return
	}
	n := g.defineObject(classRelation, r.oid(1))
	name := r.text(2)
	g.registerName(name, n, asRelation)
	if oid := r.oid(6); oid != 0 {
		rowType := g.defineObject(classType, oid)
		g.registerName(name, rowType, asType)
		g.addEdge(n, rowType)
		g.linkShadowingType(rowType, name)
	}
	switch {
	case r.firstByte(4) == 'S':
		g.raiseReason(n, UsesSequence)
	case r.firstByte(4) == 'f', r.isTrue(7):
		g.raiseReason(n, ReadsUnreplicatedTable)
	}
}

func (g *standbySafetyBuilder) addType(r resultRow) {
	n := g.defineObject(classType, r.oid(1))
	g.linkObjects(n, classType, r.oid(4), r.oid(5))
	g.registerName(r.text(2), n, asType, asFunction, asScalarField)
	g.linkShadowingType(n, r.text(2))
}

// linkShadowingType makes every read depend on a user-defined type that has the name of one of shadowableTypes.
// graphBuilder.linkShadowingType does the same for side effects, and gives the reason.
func (g *standbySafetyBuilder) linkShadowingType(node int32, name string) {
	if slices.Contains(shadowableTypes, name) {
		g.addEdge(everyReadNode, node)
	}
}

func (g *standbySafetyBuilder) addOperator(r resultRow) {
	n, name := g.defineObject(classOperator, r.oid(1)), string(r.column(2))
	g.registerName(name, n, asOperator)
	for _, implied := range impliedOperators {
		if slices.Contains(strings.Fields(implied[1]), name) {
			g.registerName(implied[0], n, asOperator)
		}
	}
	g.linkObjects(n, classFunction, r.oid(3))
	g.linkObjects(n, classFunction, g.b.selectivityEstimators(r)...)
	g.linkObjects(n, classOperator, r.oids(4)...)
}

// selectMayRunCode reports whether a read may run the stored code, such as a policy, rule or default, that the row r of kind rowCode
// describes. It judges by that row alone.
func selectMayRunCode(r resultRow) bool {
	switch detail := r.firstByte(5); r.firstByte(1) {
	case codeAtomicBody, codeArgumentDefaults, codeDomainCheck:
		return true
	case codeDefault:
		return detail == 'v'
	case codePolicy:
		return detail == 'r' || detail == '*'
	case codeRule:
		return detail == selectRuleEvent
	}
	return false
}

// addCodeRow links a function body or a stored expression to the object that owns it. n is nil if no read can run the code.
func (g *standbySafetyBuilder) addCodeRow(r resultRow, n *standbyDeps) {
	if n == nil {
		return
	}
	owner, runs := objectID{classRelation, r.oid(4)}, true
	switch r.firstByte(1) {
	case codeFunctionSource, codeAtomicBody, codeArgumentDefaults:
		f := g.b.functions[owner.oid]
		owner.class = classFunction
		runs = f != nil && !f.volatile
	case codeDomainCheck:
		owner.class = classType
	case codePolicy:
		runs = g.b.relations[owner.oid].hasRowSecurity
	case codeRule:
		runs = g.b.relations[owner.oid].kind != 'm'
	}
	if !runs {
		return
	}
	if g.nodeByDeps[n] == 0 {
		g.nodeByDeps[n] = g.nodes.add(safetyNode{})
		g.pendingLinks = append(g.pendingLinks, safetyLink{g.nodeByDeps[n], n})
	}
	g.addEdge(g.objectNode(owner), g.nodeByDeps[n])
}

// standbyDepsOfSource returns the dependencies of a function body in SQL or, if pl is set, in PL/pgSQL.
func standbyDepsOfSource(body []byte, pl bool) *standbyDeps {
	s := safetyScanner{deps: &standbyDeps{}, l: sqltext.NewLexer(body), isPLpgSQL: pl}
	s.scan()
	if s.l.Ambiguous || s.primaryReason == Unparsable {
		return &standbyDeps{primaryReason: UsesUnknownObject}
	}
	s.deps.primaryReason = s.primaryReason
	s.deps.usesSequence = s.usesSequence
	return s.deps
}

// compact sorts the names and objects of n, and removes duplicates and spare capacity, so that n is cheap to keep. It returns n.
func (n *standbyDeps) compact() *standbyDeps {
	slices.SortFunc(n.names, func(a, b nameDep) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.position, b.position))
	})
	slices.SortFunc(n.objects, func(a, b objectID) int { return cmp.Or(cmp.Compare(a.oid, b.oid), cmp.Compare(a.class, b.class)) })
	n.names = slices.Clone(slices.Compact(n.names))
	n.objects = slices.Clone(slices.Compact(n.objects))
	return n
}

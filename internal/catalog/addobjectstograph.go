package catalog

import (
	"slices"
	"strings"
)

// addRow adds one row to the graph. body is the analysis of a rowCode, and nil for other rows. The queries in systemcatalogqueries.go and
// fetchqueries.go define the columns.
func (b *graphBuilder) addRow(r resultRow, body *analyzedBody) {
	switch kind := r.firstByte(0); kind {
	case rowSchema, rowLanguage, rowExtension:
		b.namesByOID[[2]uint32{uint32(kind), r.oid(1)}] = r.text(2)
		if kind == rowExtension && !isKnownExtension(r.text(2)) {
			b.c.hasUnknownExtension = true
		}
	case rowExtensionMember:
		b.extensionByFunction[r.oid(1)] = b.nameByOID(rowExtension, r.oid(2))
	case rowBuiltin:
		name, symbol := r.text(2), r.text(3)
		b.builtinNameByOID[r.oid(1)], b.builtinNameBySymbol[symbol] = name, name
		if does := effectsOfBuiltin(name) &^ sessionDependent; does != 0 {
			b.c.builtinEffects[r.oid(1)] = does
		}
	case rowSystemView: // Its name is not registered, because a readable name with effects would turn off tryFastPath in every database.
		b.addFlags(b.relationNode(r.oid(1), useRead), findSystemMentions(r.column(2)))
	case rowSetting:
		b.c.userSettable[strings.ToLower(r.text(1))] = r.isTrue(2)
	case rowFunction:
		b.addFunction(r)
	case rowRelation:
		b.addRelation(r)
	case rowType:
		b.addType(r)
	case rowColumn:
		b.addColumn(r)
	case rowOperator:
		o := objectID{classOperator, r.oid(1)}
		n := b.objectNode(o, useRead)
		b.registerOperatorName(n, r.text(2))
		b.c.operatorNames[r.text(2)] = true
		// Skip a C function that is not volatile. Otherwise one extension's || operator would make every statement with || more expensive.
		if f := b.functions[r.oid(3)]; f == nil || f.language != "c" || f.volatile {
			b.linkCalls(n, "operator "+r.text(2), r.oid(3))
		}
		b.linkCalls(n, "operator "+r.text(2), b.selectivityEstimators(r)...)
		b.functionByOperator[o.oid] = r.oid(3)
		b.linkUserObjects(n, classOperator, useRead, r.oids(4)...) // the planner may substitute the commutator or negator
	case rowAggregate:
		n := b.objectNode(objectID{classFunction, r.oid(1)}, useCall)
		b.linkCalls(n, "", r.oids(2)...)
		b.linkUserObjects(n, classType, useRead, r.oids(3)...)
	case rowRange:
		n := b.objectNode(objectID{classType, r.oid(1)}, useRead)
		b.linkCalls(n, "type "+b.formatQualifiedName(b.types[r.oid(1)]), b.withoutTrustedFunctions(r.oids(2))...)
		b.linkUserObjects(n, classType, useRead, r.oid(3))
		if multirange := r.oid(4); multirange != 0 {
			b.addCallEdge(b.objectNode(objectID{classType, multirange}, useRead), n)
		}
	case rowCastOrOpClass:
		b.linkCalls(b.everyStatement, r.text(6), b.withoutTrustedFunctions([]uint32{r.oid(4), b.functionByOperator[r.oid(5)]})...)
	case rowEventTrigger:
		from := b.loginTriggers
		if !r.isTrue(4) {
			from = b.nameNode(eventTriggersName, useDDL)
		}
		b.linkCalls(from, "event trigger "+r.text(2), r.oid(3))
	case rowInherits:
		b.addInheritance(r.oid(1), r.oid(2))
		b.c.needsCustomPlans = true
	case rowIndexType:
		b.c.needsCustomPlans = true
	case rowForeignKey:
		b.addForeignKey(r)
	case rowForeignTable:
		b.addFlags(b.relationNode(r.oid(1), useRead), hasExternalEffect)
		b.linkCalls(b.relationNode(r.oid(1), useRead), "foreign table "+b.formatQualifiedName(b.relations[r.oid(1)].qualifiedName), b.fdwHandlers[r.oid(2)])
	case rowFDW:
		b.fdwHandlers[r.oid(1)] = r.oid(2)
	case rowIdentityColumn:
		b.addFlags(b.relationNode(r.oid(2), useIdentityColumns), AdvancesSequence)
	case rowCachedSequence:
		b.c.hasCachedSequences = true
	case rowCode:
		b.addCodeRow(r, &body.bodyAnalysis)
	}
}

func (b *graphBuilder) nameByOID(kind byte, oid uint32) string {
	return b.namesByOID[[2]uint32{uint32(kind), oid}]
}

func (b *graphBuilder) relationNode(oid uint32, as useKind) graphNode {
	return b.objectNode(objectID{classRelation, oid}, as)
}

// linkUserObjects adds an edge from a node to each of the given objects that is not built in.
func (b *graphBuilder) linkUserObjects(from graphNode, class objectClass, as useKind, oids ...uint32) {
	for _, oid := range oids {
		if oid >= firstUserOID {
			b.addCallEdge(from, b.objectNode(objectID{class, oid}, as))
		}
	}
}

// linkCalls records that a node calls the functions with the given OIDs. It ignores immutable built-in functions. The calls pass through a
// new vertex, whose label is the parameter name, such as "event trigger x". Pass "" if the calling node is itself a function, which has its
// own label.
func (b *graphBuilder) linkCalls(from graphNode, name string, oids ...uint32) {
	c := &bodyAnalysis{}
	for _, oid := range oids {
		if oid >= firstUserOID || b.builtinNameByOID[oid] != "" {
			c.objectRefs = append(c.objectRefs, objectRef{objectID: objectID{classFunction, oid}, uses: useCall.asSet()})
		}
	}
	if c.objectRefs == nil {
		return
	}
	if name != "" || b.labeledCodeOf(from) == nil {
		through := b.addVertex(labeledVertex, b.labeled.add(labeledCode{name: name}))
		b.addCallEdge(from, through)
		from = through
	}
	b.pendingLinks = append(b.pendingLinks, pendingLink{node: from, bodyAnalysis: c})
}

// withoutTrustedFunctions removes the C functions and the functions of statelessExtensions from oids, in place. Extensions declare the
// support functions of their types and indexes without care for volatility. To count these as code that cannot be analysed (RunsOpaqueCode)
// would make every statement in the database more expensive.
func (b *graphBuilder) withoutTrustedFunctions(oids []uint32) []uint32 {
	return slices.DeleteFunc(oids, func(oid uint32) bool {
		f := b.functions[oid]
		return f != nil && f.language == "c" || f.isInStatelessExtension()
	})
}

// selectivityEstimators returns the user-defined functions with which the planner estimates an operator's selectivity. It leaves out the
// built-in estimators: they are STABLE because they read statistics, but they put no value into a plan.
func (b *graphBuilder) selectivityEstimators(operator resultRow) []uint32 {
	return b.withoutTrustedFunctions(slices.DeleteFunc(operator.oids(5), func(oid uint32) bool { return oid < firstUserOID }))
}

func (b *graphBuilder) addFunction(r resultRow) {
	const catalogSchema = 11
	oid, name := r.oid(1), r.text(2)
	f := &functionInfo{
		schema:    b.nameByOID(rowSchema, r.oid(3)),
		language:  b.nameByOID(rowLanguage, r.oid(4)),
		extension: b.extensionByFunction[oid],
		immutable: r.firstByte(5) == 'i',
		volatile:  r.firstByte(5) == 'v',
		symbol:    r.text(8),
	}
	b.functions[oid] = f
	o := objectID{classFunction, oid}
	n := b.objectNode(o, useCall)
	b.registerFunctionName(n, name, f, r.isTrue(6))
	b.setLabeledCode(n, labeledCode{name: f.schema + "." + name, isFunction: true, isImmutable: f.immutable && !f.isInStatelessExtension(), extension: f.extension})
	b.linkUserObjects(n, classType, useRead, r.oids(7)...)
	if builtinWords.get(lookupHash(name)).isExternal() {
		b.addFlags(n, hasExternalEffect)
	}
	if r.isTrue(9) {
		b.addFlags(n, MayChangeParsing)
	}
	switch f.language {
	case "c":
		b.pendingLinks = append(b.pendingLinks, pendingLink{node: n, bodyAnalysis: analyzeCFunction(f, name)})
	case "internal":
		c := &bodyAnalysis{}
		b.addBuiltinCall(c, b.builtinNameBySymbol[f.symbol], objectRef{})
		b.pendingLinks = append(b.pendingLinks, pendingLink{node: n, bodyAnalysis: c})
	default:
		if f.volatile {
			b.addFlags(n, callsVolatile)
		}
		if f.extension != "" {
			break
		}
		b.addFlags(n, CallsUserFunction)
		b.addFlags(n, flagsOfTypes(r.oids(7)...))
	}
	// SQL syntax such as AT TIME ZONE, TRIM and OVERLAPS calls functions in pg_catalog without naming them. So any statement may run a
	// user's overload in that schema.
	if w := builtinWords.get(lookupHash(name)); r.oid(3) == catalogSchema && w != nil && w.isCallable && f.extension == "" {
		b.linkCalls(b.everyStatement, "an overload in pg_catalog", oid)
	}
}

func (b *graphBuilder) addRelation(r resultRow) {
	if r.firstByte(4) == 'S' { // A sequence runs nothing.
		return
	}
	oid := r.oid(1)
	table := relationInfo{qualifiedName{r.oid(3), b.internName(r.unescaped(2))}, r.oid(6), r.firstByte(4), r.isTrue(5)}
	b.relations[oid] = table
	// The rows of columns come before this row. They have created the relation's vertex if a column has a user-defined type.
	_, hasUserTypes := b.objects[classRelation][oid]
	switch {
	case table.rowType == 0:
	case hasUserTypes:
		b.addCallEdge(b.objectNode(objectID{classType, table.rowType}, useRead), b.relationNode(oid, useColumnTypes))
		b.linkShadowingType(objectID{classType, table.rowType}, r.text(2))
	default:
		b.plainRowTypes[table.rowType] = true
	}
	b.registerObjectName(objectID{classRelation, oid}, b.identifiers.at(table.name))
	if oid < firstUserOID { // pg_settings, whose UPDATE acts like SET
		b.addFlags(b.relationNode(oid, useUpdate), SetsAnySetting|MayChangeParsing)
	}
}

func (b *graphBuilder) addType(r resultRow) {
	o, element, base := objectID{classType, r.oid(1)}, r.oid(4), r.oid(5)
	if base == 0 && b.plainRowTypes[element] {
		return
	}
	b.c.hasDomains = b.c.hasDomains || base != 0
	index := b.internName(r.unescaped(2))
	b.types[o.oid] = qualifiedName{r.oid(3), index}
	name := b.identifiers.at(index)
	b.registerObjectName(o, name)
	b.names.get(name.hash).callable = true
	b.linkUserObjects(b.objectNode(o, useRead), classType, useRead, element, base)
	b.linkUserObjects(b.objectNode(o, useDefaults), classType, useDefaults, element, base)
	b.linkShadowingType(o, name.text)
}

// linkShadowingType handles a user-defined type that may hide a built-in type of the same name, such as text (see shadowableTypes). Every
// statement then counts as running the type's checks and default. The reason is that any table can get a column of that type without
// Fencepost's catalog counting as out of date (harmlessddl.go).
func (b *graphBuilder) linkShadowingType(o objectID, name string) {
	if slices.Contains(shadowableTypes, name) {
		b.addEdge(b.everyStatement, useRead.asSet(), b.objectNode(o, useRead), useRead.asSet()|useDefaults.asSet())
	}
}

func (b *graphBuilder) addColumn(r resultRow) {
	b.linkUserObjects(b.relationNode(r.oid(1), useColumnTypes), classType, useRead, r.oid(2))
	b.linkUserObjects(b.relationNode(r.oid(1), useDefaults), classType, useDefaults, r.oid(2))
}

// sharedIdentityVersion is the first version of PostgreSQL in which a partition has the identity columns of its parent.
const sharedIdentityVersion = 170000

func (b *graphBuilder) addInheritance(child, parent uint32) {
	if _, found := b.relations[parent]; !found { // The parent is a partitioned index.
		return
	}
	above, below := b.relationNode(parent, useRead), b.relationNode(child, useRead)
	b.addEdge(above, sameUseKind, below, useRead.asSet()|useInsert.asSet()|useUpdate.asSet()|useDelete.asSet()|useTruncate.asSet()|useChecksAndIndexes.asSet()|usePlanning.asSet())
	if b.relations[parent].kind != 'p' {
		return
	}
	inherited := usePartitionKeys.asSet()
	if b.c.snapshot.server.version >= sharedIdentityVersion {
		inherited |= useIdentityColumns.asSet()
	}
	b.addEdge(below, sameUseKind, above, inherited)
	// A row may move to another partition, whose defaults do not run.
	b.addEdge(above, sameUseKind, below, useRowArrival.asSet())
	b.addEdge(above, useUpdate.asSet(), below, useDelete.asSet()|useRowArrival.asSet())
}

func (b *graphBuilder) addForeignKey(r resultRow) {
	table, referenced := r.oid(2), r.oid(3)
	b.addCallEdge(b.relationNode(referenced, useTruncate), b.relationNode(table, useTruncate))
	// The server checks a foreign key with a query of the other table.
	b.addEdge(b.relationNode(table, useRead), useRowArrival.asSet()|useUpdate.asSet(), b.relationNode(referenced, useRead), usePlanning.asSet())
	b.addEdge(b.relationNode(referenced, useRead), useUpdate.asSet()|useDelete.asSet(), b.relationNode(table, useRead), usePlanning.asSet())
	for i, as := range []useKind{useUpdate, useDelete} {
		switch action := r.firstByte(4 + i); action {
		case 'c':
			b.addCallEdge(b.relationNode(referenced, as), b.relationNode(table, as))
		case 'd':
			b.addCallEdge(b.relationNode(referenced, as), b.relationNode(table, useDefaults))
			fallthrough
		case 'n':
			b.addCallEdge(b.relationNode(referenced, as), b.relationNode(table, useUpdate))
		}
	}
}

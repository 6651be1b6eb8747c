package catalog

import (
	"maps"
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// graphBuilder builds a Catalog from the rows of a snapshot. The rows must come in the order of the sections.
type graphBuilder struct {
	callGraph
	c       *Catalog
	options FetchOptions

	namesByOID          map[[2]uint32]string // names of schemas, languages and extensions, by the kind of row and OID
	extensionByFunction map[uint32]string    // the extension's name, by the function's OID
	builtinNameByOID    map[uint32]string    // only the built-in functions that are not immutable
	builtinNameBySymbol map[string]string    // the same names, by the functions' C symbols
	functions           map[uint32]*functionInfo
	relations           map[uint32]relationInfo
	types               map[uint32]qualifiedName
	functionByOperator  map[uint32]uint32 // the function's OID, by the operator's OID
	fdwHandlers         map[uint32]uint32 // the handler's OID, by the foreign-data wrapper's OID
	pendingLinks        []pendingLink
	everyStatement      graphNode
	loginTriggers       graphNode
	anyDomain           graphNode // runs the checks of all domains
	plannerNodes        []graphNode

	// plainRowTypes has the row types of relations whose columns all have built-in types. Neither these types nor their array types run any
	// code.
	plainRowTypes   map[uint32]bool
	expressions     pagedList[storedExpression]
	sharedCode      map[*bodyAnalysis]sharedCodeVertex
	identifiers     pagedList[internedName]
	identifierIndex map[string]int32

	resultBytes int64 // the size of the catalog's StatefulCode and its lists of setting names
	isTooLarge  bool
}

type functionInfo struct {
	schema, language, extension, symbol string
	immutable, volatile                 bool
}

// isInStatelessExtension reports whether f belongs to one of statelessExtensions, whose source code has been reviewed. f may be nil.
func (f *functionInfo) isInStatelessExtension() bool {
	return f != nil && slices.Contains(statelessExtensions, f.extension)
}

type relationInfo struct {
	qualifiedName
	rowType        uint32
	kind           byte
	hasRowSecurity bool
}

// pendingLink is analysed code whose edges are added later, once all objects and names are in the graph.
type pendingLink struct {
	node graphNode
	*bodyAnalysis
	owner *functionInfo // the function whose body this is, or nil
}

// buildCatalog builds a Catalog from a snapshot. The parameter latest is the last response of the Fetch, whose commonRows a snapshot does
// not keep. The only possible error is ErrTooLarge.
func buildCatalog(s *rowSnapshot, latest *fetchResponse, expectedRelations int, o FetchOptions) (*Catalog, error) {
	c := &Catalog{
		LoginSettingsDigest: latest.loginSettingsDigest,
		latestWriter:        latest.latestWriter,
		instanceID:          new(byte),
		snapshot:            s,
		customSettingsRead:  s.customSettingsRead(),
		settingUses:         s.settingUses(),
		effects:             []SideEffects{{}},
		functionEffects:     map[uint32]int32{},
		builtinEffects:      map[uint32]EffectFlags{},
		typeEffects:         map[uint32]int32{},
		userSettable:        map[string]bool{},
		operatorNames:       map[string]bool{},
	}
	b := &graphBuilder{
		callGraph:           newCallGraph(),
		c:                   c,
		options:             o,
		namesByOID:          map[[2]uint32]string{},
		extensionByFunction: map[uint32]string{},
		builtinNameByOID:    map[uint32]string{},
		builtinNameBySymbol: map[string]string{},
		functions:           map[uint32]*functionInfo{},
		relations:           make(map[uint32]relationInfo, expectedRelations),
		types:               map[uint32]qualifiedName{},
		functionByOperator:  map[uint32]uint32{},
		fdwHandlers:         map[uint32]uint32{},
		plainRowTypes:       make(map[uint32]bool, expectedRelations),
		sharedCode:          map[*bodyAnalysis]sharedCodeVertex{},
		identifierIndex:     map[string]int32{},
	}
	b.objects[classRelation] = make(map[uint32]graphNode, expectedRelations)
	chunks := append([]*rowChunk{&latest.commonRows}, s.chunks...)
	b.computeSideEffects(chunks)
	if o.ForStandbyReads && b.fitsMemoryLimit(0) {
		// Free the call graph first, so that it is not in memory together with the graph for standby safety.
		b.callGraph = callGraph{}
		b.expressions = pagedList[storedExpression]{}
		newStandbySafetyBuilder(b).computeReasons(chunks)
	}
	if !b.fitsMemoryLimit(0) {
		return nil, ErrTooLarge
	}
	c.relationCount = len(b.relations)
	c.bytes = b.keptBytes()
	return c, nil
}

// computeSideEffects builds the call graph from the rows, propagates the side effects, and stores them in b.c. It stops early, with
// b.isTooLarge set, if it needs too much memory.
func (b *graphBuilder) computeSideEffects(chunks []*rowChunk) {
	b.everyStatement = b.addVertex(plainVertex, 0)
	b.loginTriggers = b.addVertex(plainVertex, 0)
	b.anyDomain = b.addVertex(plainVertex, 0)
	b.registerIndirectCallers()
	for _, c := range chunks {
		for r, body := range c.rows {
			b.addRow(r, body)
		}
		if !b.fitsMemoryLimit(0) {
			return
		}
	}
	for _, l := range b.pendingLinks {
		b.linkObjects(l)
		b.linkNames(l)
		if !b.fitsMemoryLimit(0) {
			return
		}
	}
	b.propagateEffects(func() bool { return b.fitsMemoryLimit(0) })
	if b.fitsMemoryLimit(0) {
		b.storeResults()
	}
}

// linkObjects gives l.node the effects that its code has by itself, and adds edges to the objects that the code refers to by OID.
func (b *graphBuilder) linkObjects(l pendingLink) {
	direct := bodyAnalysis{flags: l.flags, reasons: slices.Clone(l.reasons), changedSettings: slices.Clone(l.changedSettings), resetSettings: l.resetSettings}
	if l.mayDependOnSettings && (l.owner == nil || l.owner.extension == "") {
		direct.flags |= sessionDependent
	}
	if l.owner.isInStatelessExtension() {
		direct.flags &^= sessionDependent | RunsOpaqueCode
	}
	if l.owner.isInTransactionalExtension() {
		direct.flags &^= hasExternalEffect
	}
	for _, f := range l.objectRefs {
		switch {
		case f.class == classFunction && f.oid < firstUserOID:
			b.addBuiltinCall(&direct, b.builtinNameByOID[f.oid], f)
			b.linkIndirectCaller(l.node, b.builtinNameByOID[f.oid])
		case f.class == classRelation:
			direct.flags |= sessionDependent
			fallthrough
		default:
			for as := range f.uses.each {
				b.addCallEdge(l.node, b.objectNode(f.objectID, as))
			}
		}
	}
	effects := SideEffects{ResetSettings: direct.resetSettings}
	if direct.flags&RunsOpaqueCode != 0 {
		effects.GuessedSettings = l.guessedSettings
	}
	for _, name := range direct.changedSettings {
		setting := b.c.effectsOfSet(name)
		effects.Merge(setting)
		direct.addEffect(setting.Flags|sessionDependent, "sets "+name)
	}
	effects.Flags |= direct.flags
	b.mergeEffects(l.node, b.interned.intern(effects))
	p := b.labeledCodeOf(l.node)
	p.ownFlags |= effects.Flags
	p.reasons = append(p.reasons, direct.reasons...)
}

// addBuiltinCall adds the effects of one call of a built-in function to an analysis. name is "" if the function is immutable.
func (b *graphBuilder) addBuiltinCall(to *bodyAnalysis, name string, f objectRef) {
	switch {
	case name == "":
	case name == "set_config":
		r := sqlAnalyzer{body: to}
		r.addSettingChange(f.firstTextArg, f.thirdBoolArg == boolTrue)
		if f.secondArgIsNull {
			r.addSettingReset(strings.ToLower(f.firstTextArg), true)
		}
		to.flags |= sessionDependent
	case strings.Contains(slotCreatingFunctions, name) && f.thirdBoolArg == boolFalse:
		to.flags |= sessionDependent | hasExternalEffect
	default:
		to.addEffect(flagsOfBuiltinCall(name, f)|findSystemMentions([]byte(name)), name)
	}
}

// statelessExtensionSalt is XORed into the hash of a name to get a second name, which matches only the functions of statelessExtensions,
// the extensions known to leave the session unchanged. Names in the bodies of those functions are looked up in the salted form, because the
// functions are taken to call only each other and built-in functions. Many of the names are common.
// Without the salt, a user's stateful function with such a name could pass its
// effects on to all of those functions.
const statelessExtensionSalt sqltext.Hash = 0x5bd1e9955bd1e995

// linkNames adds edges from l.node to the names that its code uses. A call of an unknown function counts as code that cannot be analysed
// (RunsOpaqueCode), unless the caller belongs to one of statelessExtensions.
func (b *graphBuilder) linkNames(l pendingLink) {
	known := l.owner.isInStatelessExtension()
	for _, u := range l.nameUses {
		if known {
			u.name ^= statelessExtensionSalt
		}
		if n := b.names.get(u.name); n != nil {
			b.addEdge(l.node, useRead.asSet(), n.node, u.uses)
		}
	}
	for _, name := range l.userCalls {
		if n := b.names.get(sqltext.HashName(name)); (n == nil || !n.callable) && !known {
			caller := b.labeledCodeOf(l.node)
			if caller.ownFlags&RunsOpaqueCode == 0 {
				caller.reasons = append(caller.reasons, "calls "+strings.Trim(name, "\x00")+", which is not known")
			}
			caller.ownFlags |= RunsOpaqueCode
			b.addFlags(l.node, RunsOpaqueCode)
		}
	}
}

// storeResults copies what Catalog.IndirectEffectsOf needs from the graph into b.c. It must run after propagateEffects.
func (b *graphBuilder) storeResults() {
	c := b.c
	places := make([]int32, b.interned.all.length+1)
	isCounted := map[*string]bool{}
	effectsOfNode := func(n graphNode) SideEffects {
		r := b.effectsOf(n)
		r.Flags &^= sessionDependent
		return r
	}
	place := func(n graphNode) int32 {
		id := b.effectsID(n)
		if id == 0 || places[id] != 0 {
			return places[id]
		}
		r := effectsOfNode(n)
		if r.Flags == 0 {
			return 0
		}
		places[id] = int32(len(c.effects))
		c.effects = append(c.effects, r)
		c.allEffects.Merge(r)
		for _, names := range [][]string{r.ChangedSettings, r.GuessedSettings} {
			if !isCounted[backingArrayOf(names)] {
				isCounted[backingArrayOf(names)] = true
				b.resultBytes += sliceBytes(names)
			}
		}
		return places[id]
	}
	b.interned.listBytes = 0 // The lists that stay are counted as part of the catalog.
	for _, s := range b.names.slots {
		if s.valueIndex == 0 {
			continue
		}
		n := b.names.values[s.valueIndex-1]
		e := nameEffects{isCallable: n.callable}
		for as := range allNameUses.each {
			e.effectsIndex[as] = place(n.node.withUse(as))
			if e.effectsIndex[as] != 0 {
				e.usesWithEffects |= as.asSet()
			}
		}
		if e.usesWithEffects != 0 || e.isCallable {
			*c.names.getOrAdd(s.name) = e
		}
		c.usesWithEffects |= e.usesWithEffects
		if !b.fitsMemoryLimit(0) {
			return
		}
	}
	for _, oid := range slices.Sorted(maps.Keys(b.functions)) {
		c.functionEffects[oid] = place(b.objects[classFunction][oid])
	}
	for _, oid := range slices.Sorted(maps.Keys(b.objects[classType])) {
		if at := place(b.objects[classType][oid]); at != 0 {
			c.typeEffects[oid] = at
		}
	}
	always := place(b.everyStatement)
	c.commonEffects = c.effects[always]
	c.loginEffects = effectsOfNode(b.loginTriggers)
	c.plannerRunsCode = b.plannerRunsCode()
	if c.commonEffects.Flags&AdvancesSequence != 0 {
		c.commonEffects.SequenceKey = 1
	}
	c.statefulCode = b.findStatefulCode()
	c.functionCount = len(b.functions)
}

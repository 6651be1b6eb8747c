package catalog

import (
	"cmp"
	"hash/maphash"
	"slices"

	"fencepost/internal/sqltext"
)

// standbySafetyBuilder builds a standbySafety from the rows of a snapshot, after graphBuilder has processed the same rows. Its graph has a
// node for each object, and a node for each name in each namePosition. A node ends up with the highest NeedsPrimaryReason of everything that it
// depends on.
type standbySafetyBuilder struct {
	b *graphBuilder
	c *standbySafety

	nodes               pagedList[safetyNode]
	edges               pagedList[safetyEdge]
	objects             [objectClassCount]map[uint32]int32
	names               nameTable[[namePositionCount]int32]
	nodeByDeps          map[*standbyDeps]int32 // the nodes of function bodies and stored expressions
	builtinNameByOID    map[uint32]string      // the immutable built-in functions that may describe the server
	builtinNameBySymbol map[string]string      // the same functions, by their C symbols
	castsAndOpClasses   [][4]uint32            // each has the OIDs of two types, a function and an operator; at least one of the last two is 0
	pendingLinks        []safetyLink
	// pgSequencesOID is the OID of pg_sequences, which differs between versions.
	pgSequencesOID uint32
}

type safetyNode struct {
	primaryReason NeedsPrimaryReason
	usesSequence  bool   // UsesSequence is among the reasons, even if primaryReason outranks it
	isUndefined   bool   // no row has described the object
	lastEdge      int32  // the newest of the edges to this node's dependents
	typeOID       uint32 // set only for a type that a row has described
}

// safetyEdge leads from a node to one of its dependents. The edges of a node form a list through previous, which is 0 at the end.
type safetyEdge struct{ dependent, previous int32 }

// safetyLink pairs a node of the graph with the dependencies of its code. They are looked up only after all catalog rows have been added.
type safetyLink struct {
	node int32
	*standbyDeps
}

// everyReadNode is the node for the code that any statement may run without naming it.
const everyReadNode = 1

func newStandbySafetyBuilder(b *graphBuilder) *standbySafetyBuilder {
	b.c.standbySafety = &standbySafety{userSettable: b.c.userSettable, seed: maphash.MakeSeed()}
	g := &standbySafetyBuilder{
		b:                   b,
		c:                   b.c.standbySafety,
		nodeByDeps:          map[*standbyDeps]int32{},
		builtinNameByOID:    map[uint32]string{},
		builtinNameBySymbol: map[string]string{},
	}
	// Most relations have a sequence, a row type and an array type.
	expected := 2 * len(b.relations)
	g.objects = [objectClassCount]map[uint32]int32{classFunction: {}, classOperator: {},
		classRelation: make(map[uint32]int32, expected), classType: make(map[uint32]int32, expected)}
	g.nodes.add(safetyNode{}) // everyReadNode
	g.raiseReason(g.nameNode(sqltext.HashName("information_schema"), asSchema), ReadsServerState)
	return g
}

func (g *standbySafetyBuilder) raiseReason(node int32, r NeedsPrimaryReason) {
	n := g.nodes.at(node)
	n.primaryReason = max(n.primaryReason, r)
	n.usesSequence = n.usesSequence || r == UsesSequence
}

func (g *standbySafetyBuilder) objectNode(o objectID) int32 {
	n := g.objects[o.class][o.oid]
	if n == 0 {
		n = g.nodes.add(safetyNode{isUndefined: true})
		g.objects[o.class][o.oid] = n
	}
	return n
}

// defineObject records that a row has described an object, and returns the object's node.
func (g *standbySafetyBuilder) defineObject(class objectClass, oid uint32) int32 {
	n := g.objectNode(objectID{class, oid})
	g.nodes.at(n).isUndefined = false
	if class == classType {
		g.nodes.at(n).typeOID = oid
	}
	return n
}

func (g *standbySafetyBuilder) nameNode(name sqltext.Hash, as namePosition) int32 {
	at := g.names.getOrAdd(name)
	if at[as] == 0 {
		at[as] = g.nodes.add(safetyNode{})
	}
	return at[as]
}

func (g *standbySafetyBuilder) addEdge(user, used int32) {
	n := g.nodes.at(used)
	n.lastEdge = g.edges.add(safetyEdge{user, n.lastEdge})
}

// registerName records that a statement depends on node if it uses name as one of the given kinds of object.
func (g *standbySafetyBuilder) registerName(name string, node int32, all ...namePosition) {
	hash, isForeign := sqltext.HashName(name), !isASCII(name)
	for _, as := range all {
		g.addEdge(g.nameNode(hash, as), node)
		if isForeign {
			g.addEdge(g.nameNode(nonASCIIName, as), node)
		}
	}
}

// linkObjects records that node depends on some objects of one class. Built-in types and operators are skipped, because they are all
// standby-safe.
func (g *standbySafetyBuilder) linkObjects(node int32, class objectClass, oids ...uint32) {
	for _, oid := range oids {
		switch {
		case oid >= firstUserOID:
			g.addEdge(node, g.objectNode(objectID{class, oid}))
		case class == classRelation && oid == g.pgSequencesOID:
			g.raiseReason(node, UsesSequence)
		case class == classRelation:
			g.raiseReason(node, ReadsServerState)
		case class == classFunction:
			g.addBuiltinCall(node, cmp.Or(g.b.builtinNameByOID[oid], g.builtinNameByOID[oid]))
		}
	}
}

// addBuiltinCall records that node calls the named built-in function. name is "" for an immutable function that does not describe the
// server.
func (g *standbySafetyBuilder) addBuiltinCall(node int32, name string) {
	if w := builtinWords.get(sqltext.HashName(name)); w != nil && w.isCallable && !w.isGrammarOnly {
		g.raiseReason(node, w.primaryReason)
	} else if name != "" {
		g.raiseReason(node, UsesUnknownObject)
	}
}

func (g *standbySafetyBuilder) resolveLink(l safetyLink) {
	g.raiseReason(l.node, l.primaryReason)
	if l.usesSequence {
		g.raiseReason(l.node, UsesSequence)
	}
	for _, o := range l.objects {
		g.linkObjects(l.node, o.class, o.oid)
	}
	for _, name := range l.settingsRead {
		g.raiseReason(l.node, g.c.reasonForSetting([]byte(name)))
	}
	for _, n := range l.names {
		if at := g.names.get(n.name); at != nil && at[n.position] != 0 {
			g.addEdge(l.node, at[n.position])
		} else if n.mustExist {
			g.raiseReason(l.node, UsesUnknownObject)
		}
	}
}

// linkCastsAndOpClasses links the functions of casts and operator classes, which run without being named. Each becomes a dependency of the
// first of its two types that is user-defined, or of everyReadNode if both are built in.
func (g *standbySafetyBuilder) linkCastsAndOpClasses() {
	for _, m := range g.castsAndOpClasses {
		user := int32(everyReadNode)
		if i := slices.IndexFunc(m[:2], func(oid uint32) bool { return oid >= firstUserOID }); i >= 0 {
			user = g.objectNode(objectID{classType, m[i]})
		}
		g.linkObjects(user, classFunction, g.b.withoutTrustedFunctions([]uint32{m[2], g.b.functionByOperator[m[3]]})...)
	}
}

// computeReasons builds the graph from the rows, and stores the results in the Catalog. It gives up if it exceeds the memory limit.
func (g *standbySafetyBuilder) computeReasons(chunks []*rowChunk) {
	for _, c := range chunks {
		for r, body := range c.rows {
			g.addRow(r, body)
		}
		if !g.fitsMemoryLimit() {
			return
		}
	}
	for _, l := range g.pendingLinks {
		g.resolveLink(l)
		if !g.fitsMemoryLimit() {
			return
		}
	}
	g.linkCastsAndOpClasses()
	g.propagateReasons()
	g.storeResults()
}

// propagateReasons gives every node the highest reason of everything that it depends on, directly or indirectly.
func (g *standbySafetyBuilder) propagateReasons() {
	var work []int32
	for i := int32(1); i <= g.nodes.length; i++ {
		if g.nodes.at(i).isUndefined {
			g.raiseReason(i, UsesUnknownObject)
		}
		if g.nodes.at(i).primaryReason != StandbySafe {
			work = append(work, i)
		}
	}
	for ; len(work) > 0; work = work[1:] {
		n := g.nodes.at(work[0])
		for at := n.lastEdge; at != 0; at = g.edges.at(at).previous {
			dependent := g.edges.at(at).dependent
			user := g.nodes.at(dependent)
			if user.primaryReason < n.primaryReason || n.usesSequence && !user.usesSequence {
				user.primaryReason = max(user.primaryReason, n.primaryReason)
				user.usesSequence = user.usesSequence || n.usesSequence
				work = append(work, dependent)
			}
		}
	}
}

// storeResults copies the results that a ReadClassifier needs out of the graph. It must run after propagateReasons.
func (g *standbySafetyBuilder) storeResults() {
	c := g.c
	custom := g.propagateCustomSettings()
	c.customSettingsByName = map[positionedName][]string{}
	c.commonCustomSettings = custom[everyReadNode]
	for _, s := range g.names.slots {
		if s.valueIndex == 0 {
			continue
		}
		m := c.names.getOrAdd(s.name)
		for as, node := range g.names.values[s.valueIndex-1] {
			if node == 0 {
				continue
			}
			if settings := custom[node]; settings != nil {
				c.customSettingsByName[positionedName{s.name, namePosition(as)}] = settings
			}
			m.knownPositions |= 1 << as
			m.primaryReasons[as] = g.nodes.at(node).primaryReason
			if g.nodes.at(node).usesSequence {
				m.sequencePositions |= 1 << as
			}
			if m.primaryReasons[as] != StandbySafe {
				c.positionsWithReason |= 1 << as
			}
		}
	}
	c.typeReasons = make(map[uint32]NeedsPrimaryReason, len(g.objects[classType]))
	for i := range g.nodes.length {
		if n := g.nodes.at(i + 1); n.typeOID != 0 {
			c.typeReasons[n.typeOID] = n.primaryReason
		}
	}
	c.commonReason = g.nodes.at(everyReadNode).primaryReason
}

package catalog

import (
	"math"
	"strings"

	"fencepost/internal/sqltext"
)

// graphNode identifies a vertex of the callGraph together with one useKind, such as "INSERT into this table". A node's side effects are its
// own and those of all nodes that it runs. The low bits are the useKind, and the other bits are the index of the vertex. Functions,
// operators and pieces of code have only the node for useRead. 0 means no node.
type graphNode int32

const useKindBits = 4

func nodeAt(index int32) graphNode { return graphNode(index << useKindBits) }

func (n graphNode) useKind() useKind { return useKind(n & (1<<useKindBits - 1)) }

// withUse returns the node for the same vertex and another useKind.
func (n graphNode) withUse(r useKind) graphNode { return n&^(1<<useKindBits-1) | graphNode(r) }

// vertex is an object, a name or a piece of code. There are several for each table, so it is small and has no pointers.
type vertex struct {
	lastEdge       int32      // head of the list of edges that lead to this vertex
	readEffectsID  int32      // the ID of the side effects for useRead
	otherUsesIndex int32      // index in callGraph.effectsByUse; 0 while no other use has side effects
	detailIndex    int32      // its meaning depends on kind
	dirtyUses      useKindSet // the uses with side effects that have not been propagated to the callers yet
	kind           vertexKind
}

type vertexKind uint8

const (
	plainVertex      vertexKind = iota
	objectVertex                // a relation or type; some of its uses include others (enclosingUses)
	labeledVertex               // detailIndex points into callGraph.labeled
	sharedVertex                // the code that equal expressions share; detailIndex points into callGraph.labeled
	expressionVertex            // detailIndex points into graphBuilder.expressions
	plannerVertex               // the calls in an expression that the planner may evaluate
)

// edge says that certain uses of one vertex (callerUses, such as an INSERT into a table) run certain uses of another vertex, the callee.
// Each of the callerUses runs each of the calleeUses. The edge is stored in the callee's list, which begins at vertex.lastEdge.
type edge struct {
	caller     graphNode
	previous   int32 // the previous edge that leads to the same callee, or 0
	callerUses useKindSet
	calleeUses useKindSet
}

// sameUseKind is a special value of edge.callerUses. It means that each use in calleeUses is run by the same use of the caller: for
// example, an UPDATE of a parent table runs an UPDATE of its child.
const sameUseKind useKindSet = 0

// labeledCode describes a function or another piece of code under a name that a person would recognize, for the StatefulCode report.
type labeledCode struct {
	name        string
	ownFlags    EffectFlags
	reasons     []string
	isFunction  bool
	isImmutable bool
	extension   string
}

// callGraph records which objects, names and pieces of code can run which others, and the side effects of each. It exists only while a
// Catalog is being built.
type callGraph struct {
	vertices     pagedList[vertex]
	edges        pagedList[edge]
	effectsByUse pagedList[[useKindCount]int32]
	labeled      pagedList[labeledCode]
	interned     effectsInterner
	objects      [objectClassCount]map[uint32]graphNode
	names        nameTable[nameVertex]
	dirty        []graphNode // the vertices whose dirtyUses is not empty
}

const objectClassCount = classOperator + 1

type nameVertex struct {
	node     graphNode
	callable bool
}

func newCallGraph() callGraph {
	g := callGraph{interned: effectsInterner{idByFlags: map[EffectFlags]int32{}, unions: map[[2]int32]int32{}}}
	for i := range g.objects {
		g.objects[i] = map[uint32]graphNode{}
	}
	return g
}

func (g *callGraph) addVertex(kind vertexKind, detail int32) graphNode {
	return nodeAt(g.vertices.add(vertex{kind: kind, detailIndex: detail}))
}

func (g *callGraph) vertex(n graphNode) *vertex { return g.vertices.at(int32(n >> useKindBits)) }

// labeledCodeOf returns the labeledCode of a node's vertex, or nil if the vertex has none.
func (g *callGraph) labeledCodeOf(n graphNode) *labeledCode {
	if v := g.vertex(n); v.kind == labeledVertex || v.kind == sharedVertex {
		return g.labeled.at(v.detailIndex)
	}
	return nil
}

func (g *callGraph) setLabeledCode(n graphNode, p labeledCode) {
	v := g.vertex(n)
	v.kind = labeledVertex
	v.detailIndex = g.labeled.add(p)
}

// addCallEdge records that the first node runs the second.
func (g *callGraph) addCallEdge(from, to graphNode) {
	g.addEdge(from, from.useKind().asSet(), to, to.useKind().asSet())
}

// addEdge adds an edge between the vertices of two nodes.
func (g *callGraph) addEdge(from graphNode, callerUses useKindSet, to graphNode, calleeUses useKindSet) {
	v := g.vertex(to)
	if v.lastEdge != 0 {
		if e := g.edges.at(v.lastEdge); e.caller == from && e.callerUses == callerUses {
			e.calleeUses |= calleeUses
			return
		}
	}
	v.lastEdge = g.edges.add(edge{from, v.lastEdge, callerUses, calleeUses})
}

// enclosingUses maps each use of a relation or type to the uses that include it. For example, an INSERT includes the column defaults.
var enclosingUses = [useKindCount]useKindSet{
	useRead:             useInsert.asSet() | useUpdate.asSet() | useDelete.asSet(),
	useDefaults:         useInsert.asSet(),
	useChecksAndIndexes: useInsert.asSet() | useUpdate.asSet() | useRefresh.asSet(),
	usePartitionKeys:    useRead.asSet(),
	useRowArrival:       useInsert.asSet(),
	useColumnTypes:      useRead.asSet(),
	useIdentityColumns:  useDefaults.asSet(),
	usePlanning:         useRead.asSet(),
}

// appendCallers appends the nodes that run n. It looks at no more than maxEdges edges.
func (g *callGraph) appendCallers(callers []graphNode, n graphNode, maxEdges int) []graphNode {
	v := g.vertex(n)
	if v.kind == objectVertex {
		for as := range enclosingUses[n.useKind()].each {
			callers = append(callers, n.withUse(as))
		}
	}
	for at := v.lastEdge; at != 0 && maxEdges > 0; maxEdges-- {
		e := g.edges.at(at)
		at = e.previous
		switch {
		case e.calleeUses&n.useKind().asSet() == 0:
		case e.callerUses == sameUseKind:
			callers = append(callers, e.caller.withUse(n.useKind()))
		default:
			for as := range e.callerUses.each {
				callers = append(callers, e.caller.withUse(as))
			}
		}
	}
	return callers
}

// objectNode returns the node for one use of an object, and adds the object's vertex if it is missing. A function or operator has a single
// node for all uses.
func (g *callGraph) objectNode(o objectID, as useKind) graphNode {
	kind := objectVertex
	if o.class == classFunction || o.class == classOperator {
		kind, as = plainVertex, useRead
	}
	n := g.objects[o.class][o.oid]
	if n == 0 {
		n = g.addVertex(kind, 0)
		g.objects[o.class][o.oid] = n
	}
	return n.withUse(as)
}

// nameNode returns the node for one use of a name, and adds the name's vertex if it is missing.
func (g *callGraph) nameNode(name sqltext.Hash, as useKind) graphNode {
	n := g.names.getOrAdd(name)
	if n.node == 0 {
		n.node = g.addVertex(plainVertex, 0)
	}
	return n.node.withUse(as)
}

// lookupHash returns the key under which the name of a database object is stored and looked up. All non-ASCII names share one key.
func lookupHash(name string) sqltext.Hash {
	if !isASCII(name) {
		return nonASCIIName
	}
	return sqltext.HashName(name)
}

// isNonWordName reports whether a name has an ASCII character that cannot be part of an unquoted identifier. Such a name is also registered
// under nonWordName.
func isNonWordName(name string) bool {
	return strings.ContainsFunc(name, func(c rune) bool { return c < 0x80 && c != '$' && !isWordByte(byte(c)) })
}

// registerName records that the given use of a name runs the given node.
func (g *callGraph) registerName(name string, as useKind, to graphNode) {
	g.addCallEdge(g.nameNode(lookupHash(name), as), to)
	if isNonWordName(name) {
		g.addCallEdge(g.nameNode(nonWordName, as), to)
	}
}

// effectsID returns the ID in g.interned of a node's side effects.
func (g *callGraph) effectsID(n graphNode) int32 {
	switch v := g.vertex(n); {
	case n.useKind() == useRead:
		return v.readEffectsID
	case v.otherUsesIndex != 0:
		return g.effectsByUse.at(v.otherUsesIndex)[n.useKind()]
	}
	return 0
}

func (g *callGraph) effectsOf(n graphNode) SideEffects { return g.interned.get(g.effectsID(n)) }

// addFlags adds effects that a node has by itself, without running another node.
func (g *callGraph) addFlags(n graphNode, e EffectFlags) {
	g.mergeEffects(n, g.interned.intern(SideEffects{Flags: e}))
}

// mergeEffects adds side effects to those of a node, and marks the node dirty if they have grown. addedID is an ID in g.interned, or 0.
func (g *callGraph) mergeEffects(n graphNode, addedID int32) {
	v := g.vertex(n)
	currentID := &v.readEffectsID
	if n.useKind() != useRead {
		if v.otherUsesIndex == 0 {
			v.otherUsesIndex = g.effectsByUse.add([useKindCount]int32{})
		}
		currentID = &g.effectsByUse.at(v.otherUsesIndex)[n.useKind()]
	}
	sum := g.interned.union(*currentID, addedID)
	if sum == *currentID {
		return
	}
	*currentID = sum
	if v.dirtyUses == 0 {
		g.dirty = append(g.dirty, n)
	}
	v.dirtyUses |= n.useKind().asSet()
}

// effectsIDForCallers returns the ID of the side effects that a node passes on to its callers. They are the node's own effectsID, with
// these exceptions:
//
//   - A name after a dot may be only a column, so it must not pin the client.
//   - The planner seldom evaluates anything, so a plannerVertex passes its effects on only if they leave state in the session. Other
//     effects are not worth making every read of the table more expensive.
//   - A possible column or a computed name passes on no ResetSettings.
func (g *callGraph) effectsIDForCallers(n graphNode) int32 {
	effects := g.effectsOf(n)
	if g.vertex(n).kind == plannerVertex && effects.Flags&stateLeavingEffects == 0 {
		return 0
	}
	mayBeColumn := n.useKind() == useAttribute
	guessesResets := effects.ResetSettings != nil && (mayBeColumn || g.isAnyName(n))
	guessesPinOrRefuse := mayBeColumn && effects.Flags&pinOrRefuseEffects != 0
	if !guessesResets && !guessesPinOrRefuse {
		return g.effectsID(n)
	}
	if mayBeColumn {
		effects.Flags = effects.Flags.asPossibleCall()
	}
	effects.ResetSettings = nil // The call is only a guess, which is not worth an error for the client.
	return g.interned.intern(effects)
}

// isAnyName reports whether a node stands for a name that is computed at run time.
func (g *callGraph) isAnyName(n graphNode) bool {
	all := g.names.get(anyName)
	return all != nil && all.node.withUse(n.useKind()) == n
}

// propagateEffects gives every node the side effects of all nodes that it runs, directly or indirectly (see effectsIDForCallers for the
// exceptions). An IMMUTABLE function that depends on the session also gets the flags of planEffectsIfImmutable. propagateEffects calls
// mayGoOn from time to time, and gives up if the result is false.
func (g *callGraph) propagateEffects(mayGoOn func() bool) {
	const stepsBetweenChecks = 256
	var callers []graphNode
	for steps := 0; len(g.dirty) > 0; {
		n := g.dirty[0]
		g.dirty = g.dirty[1:]
		if p := g.labeledCodeOf(n); p != nil && p.isImmutable && g.effectsOf(n).Flags&sessionDependent != 0 {
			inPlans := g.effectsOf(n).Flags.planEffectsIfImmutable()
			p.ownFlags |= inPlans
			g.addFlags(n, inPlans)
		}
		v := g.vertex(n)
		grown := v.dirtyUses
		v.dirtyUses = 0
		for as := range grown.each {
			effectsID := g.effectsIDForCallers(n.withUse(as))
			callers = g.appendCallers(callers[:0], n.withUse(as), math.MaxInt)
			for _, caller := range callers {
				g.mergeEffects(caller, effectsID)
				steps++
				if steps%stepsBetweenChecks == 0 && !mayGoOn() {
					return
				}
			}
		}
	}
	g.dirty = nil
}

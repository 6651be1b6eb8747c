package catalog

import (
	"math"
	"strings"

	"fencepost/internal/sqltext"
)

// node is a vertex in one role. It reaches what it does itself and all that the nodes reach which it runs. Its low bits are the role,
// and the others are the index of the vertex. Functions, operators and pieces of code only have the role read. 0 is no node.
type node int32

const roleBits = 4

func nodeAt(index int32) node { return node(index << roleBits) }

func (n node) role() role { return role(n & (1<<roleBits - 1)) }

// as returns the node of the same vertex in another role.
func (n node) as(r role) node { return n&^(1<<roleBits-1) | node(r) }

// vertex is an object, a name or a piece of code. There are several for each table, so it is small and has no pointers.
type vertex struct {
	lastEdge   int32 // of those that lead here
	reach      int32 // in the role read
	otherRoles int32 // in graph.roleReaches; 0 while they reach nothing
	detail     int32 // depends on the kind
	grown      roles // in which it reaches more than its callers have been told
	kind       vertexKind
}

type vertexKind uint8

const (
	plainVertex      vertexKind = iota
	objectVertex                // a relation or type, whose roles include each other
	pieceVertex                 // detail is in graph.pieces
	sharedVertex                // the code of equal expressions; detail is in graph.pieces
	expressionVertex            // detail is in builder.expressions
	plannerVertex               // what the planner may evaluate of an expression
)

// edge says that a caller, in each of some roles, runs a vertex in each of some roles.
type edge struct {
	caller      node
	previous    int32 // the edge before it that leads to the same vertex
	callerRoles roles
	calleeRoles roles
}

// sameRole as edge.callerRoles means that the caller runs each of calleeRoles in that very role.
const sameRole roles = 0

// piece is code that a person would recognize.
type piece struct {
	name      string
	own       Effects
	why       []string
	function  bool
	immutable bool
	extension string
}

type graph struct {
	vertices    list[vertex]
	edges       list[edge]
	roleReaches list[[roleCount]int32]
	pieces      list[piece]
	reaches     reachSet
	objects     [classCount]map[uint32]node
	names       table[named]
	grown       []node // the vertices that have grown roles
}

const classCount = anOperator + 1

type named struct {
	node     node
	callable bool
}

func newGraph() graph {
	g := graph{reaches: reachSet{byEffects: map[Effects]int32{}, unions: map[[2]int32]int32{}}}
	for i := range g.objects {
		g.objects[i] = map[uint32]node{}
	}
	return g
}

func (g *graph) add(kind vertexKind, detail int32) node {
	return nodeAt(g.vertices.add(vertex{kind: kind, detail: detail}))
}

func (g *graph) vertex(n node) *vertex { return g.vertices.at(int32(n >> roleBits)) }

// piece returns nil if the node has none.
func (g *graph) piece(n node) *piece {
	if v := g.vertex(n); v.kind == pieceVertex || v.kind == sharedVertex {
		return g.pieces.at(v.detail)
	}
	return nil
}

func (g *graph) setPiece(n node, p piece) {
	v := g.vertex(n)
	v.kind = pieceVertex
	v.detail = g.pieces.add(p)
}

// runs notes that from runs to.
func (g *graph) runs(from, to node) { g.connect(from, from.role().set(), to, to.role().set()) }

// connect adds an edge between the vertices of two nodes.
func (g *graph) connect(from node, callerRoles roles, to node, calleeRoles roles) {
	v := g.vertex(to)
	if v.lastEdge != 0 {
		if e := g.edges.at(v.lastEdge); e.caller == from && e.callerRoles == callerRoles {
			e.calleeRoles |= calleeRoles
			return
		}
	}
	v.lastEdge = g.edges.add(edge{from, v.lastEdge, callerRoles, calleeRoles})
}

// includedIn has for each role of a relation or type the roles that it is a part of.
var includedIn = [roleCount]roles{
	read:        insert.set() | update.set() | remove.set(),
	defaults:    insert.set(),
	maintain:    insert.set() | update.set() | refresh.set(),
	bounds:      read.set(),
	arrive:      insert.set(),
	columnTypes: read.set(),
	identities:  defaults.set(),
	planned:     read.set(),
}

// appendCallers appends the nodes that run n. It looks at no more than maxEdges edges.
func (g *graph) appendCallers(callers []node, n node, maxEdges int) []node {
	v := g.vertex(n)
	if v.kind == objectVertex {
		for as := range includedIn[n.role()].each {
			callers = append(callers, n.as(as))
		}
	}
	for at := v.lastEdge; at != 0 && maxEdges > 0; maxEdges-- {
		e := g.edges.at(at)
		at = e.previous
		switch {
		case e.calleeRoles&n.role().set() == 0:
		case e.callerRoles == sameRole:
			callers = append(callers, e.caller.as(n.role()))
		default:
			for as := range e.callerRoles.each {
				callers = append(callers, e.caller.as(as))
			}
		}
	}
	return callers
}

// of is the node of an object in a role. Functions and operators have one for all.
func (g *graph) of(o object, as role) node {
	kind := objectVertex
	if o.class == aFunction || o.class == anOperator {
		kind, as = plainVertex, read
	}
	n := g.objects[o.class][o.oid]
	if n == 0 {
		n = g.add(kind, 0)
		g.objects[o.class][o.oid] = n
	}
	return n.as(as)
}

// byName is the node of a name in a role.
func (g *graph) byName(name sqltext.Hash, as role) node {
	n := g.names.put(name)
	if n.node == 0 {
		n.node = g.add(plainVertex, 0)
	}
	return n.node.as(as)
}

// nameOf is the name by which texts find one of the catalog's.
func nameOf(name string) sqltext.Hash {
	if !isASCII(name) {
		return foreignName
	}
	return sqltext.HashOf(name)
}

// isOdd reports whether oddName stands for a name.
func isOdd(name string) bool {
	return strings.ContainsFunc(name, func(c rune) bool { return c < 0x80 && c != '$' && !inWord(byte(c)) })
}

// name lets a name in a role stand for a node.
func (g *graph) name(name string, as role, to node) {
	g.runs(g.byName(nameOf(name), as), to)
	if isOdd(name) {
		g.runs(g.byName(oddName, as), to)
	}
}

// reachID returns what a node reaches, as a number of g.reaches.
func (g *graph) reachID(n node) int32 {
	switch v := g.vertex(n); {
	case n.role() == read:
		return v.reach
	case v.otherRoles != 0:
		return g.roleReaches.at(v.otherRoles)[n.role()]
	}
	return 0
}

func (g *graph) reach(n node) Reach { return g.reaches.get(g.reachID(n)) }

// does notes what a node does itself.
func (g *graph) does(n node, e Effects) { g.extend(n, g.reaches.put(Reach{Does: e})) }

// extend adds one of g.reaches, or 0, to what a node reaches.
func (g *graph) extend(n node, reachID int32) {
	v := g.vertex(n)
	reach := &v.reach
	if n.role() != read {
		if v.otherRoles == 0 {
			v.otherRoles = g.roleReaches.add([roleCount]int32{})
		}
		reach = &g.roleReaches.at(v.otherRoles)[n.role()]
	}
	sum := g.reaches.union(*reach, reachID)
	if sum == *reach {
		return
	}
	*reach = sum
	if v.grown == 0 {
		g.grown = append(g.grown, n)
	}
	v.grown |= n.role().set()
}

// reachForCallers is reachID, with two exceptions. A name after a dot may be a column, so it must pin nobody. And the planner seldom
// evaluates anything, so only code that leaves state makes every read of its table more expensive.
func (g *graph) reachForCallers(n node) int32 {
	reach := g.reach(n)
	if g.vertex(n).kind == plannerVertex && reach.Does&leavesState == 0 {
		return 0
	}
	mayBeColumn := n.role() == attribute
	guessesResets := reach.Resets != nil && (mayBeColumn || g.isAnyName(n))
	guessesHarshEffects := mayBeColumn && reach.Does&harsh != 0
	if !guessesResets && !guessesHarshEffects {
		return g.reachID(n)
	}
	if mayBeColumn {
		reach.Does = reach.Does.ifCalled()
	}
	reach.Resets = nil // A guess is not worth a warning.
	return g.reaches.put(reach)
}

// isAnyName reports whether a node stands for a name that is computed at run time.
func (g *graph) isAnyName(n node) bool {
	all := g.names.get(anyName)
	return all != nil && all.node.as(n.role()) == n
}

// close makes every node reach all that it runs. It gives up if mayGoOn, which it calls from time to time, returns false.
func (g *graph) close(mayGoOn func() bool) {
	const stepsBetweenChecks = 256
	var callers []node
	for steps := 0; len(g.grown) > 0; {
		n := g.grown[0]
		g.grown = g.grown[1:]
		if p := g.piece(n); p != nil && p.immutable && g.reach(n).Does&depends != 0 {
			inPlans := g.reach(n).Does.ofImmutable()
			p.own |= inPlans
			g.does(n, inPlans)
		}
		v := g.vertex(n)
		grown := v.grown
		v.grown = 0
		for as := range grown.each {
			reachID := g.reachForCallers(n.as(as))
			callers = g.appendCallers(callers[:0], n.as(as), math.MaxInt)
			for _, caller := range callers {
				g.extend(caller, reachID)
				steps++
				if steps%stepsBetweenChecks == 0 && !mayGoOn() {
					return
				}
			}
		}
	}
	g.grown = nil
}

package catalog

import (
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// node is an object or a name in one role, or a piece of code. It reaches what it does itself and all that the nodes reach which it runs.
type node struct {
	Reach
	callers []int32
	*piece
}

// piece is a node that a person would recognize.
type piece struct {
	name      string
	own       Effects
	why       []string
	function  bool
	immutable bool
	extension string
}

type graph struct {
	nodes   []node
	objects map[object]int32 // the first of its nodes, which follow each other by role
	names   table[named]
}

type named struct {
	at       [bounds]int32 // 0: no node
	callable bool
}

func (g *graph) add(p *piece) int32 {
	g.nodes = append(g.nodes, node{piece: p})
	return int32(len(g.nodes) - 1)
}

// runs notes that from runs to.
func (g *graph) runs(from, to int32) {
	if callers := g.nodes[to].callers; from != to && (len(callers) == 0 || callers[len(callers)-1] != from) {
		g.nodes[to].callers = append(callers, from)
	}
}

// parts are the roles that another one includes.
var parts = [...][2]role{{insert, read}, {insert, defaults}, {insert, maintain}, {update, read}, {update, maintain}, {remove, read},
	{refresh, maintain}, {read, bounds}, {insert, arrive}, {read, columnTypes}}

// of is the node of an object in a role. Functions and operators have one for all.
func (g *graph) of(o object, as role) int32 {
	single := o.class == aFunction || o.class == anOperator
	first, found := g.objects[o]
	if !found {
		first = g.add(nil)
		g.objects[o] = first
		if !single {
			g.nodes = append(g.nodes, make([]node, roleCount-1)...)
			for _, p := range parts {
				g.runs(first+int32(p[0]), first+int32(p[1]))
			}
		}
	}
	if single {
		return first
	}
	return first + int32(as)
}

// byName is the node of a name in a role.
func (g *graph) byName(name sqltext.Hash, as role) int32 {
	n := g.names.put(name)
	if n.at[as] == 0 {
		n.at[as] = g.add(nil)
	}
	return n.at[as]
}

// nameOf is the name by which texts find one of the catalog's.
func nameOf(name string) sqltext.Hash {
	if !isASCII(name) {
		return foreignName
	}
	return sqltext.HashOf(name)
}

// name lets a name in a role stand for a node.
func (g *graph) name(name string, as role, to int32) {
	g.runs(g.byName(nameOf(name), as), to)
	if strings.ContainsFunc(name, func(c rune) bool { return c < 0x80 && c != '$' && !inWord(byte(c)) }) {
		g.runs(g.byName(oddName, as), to)
	}
}

// close makes every node reach all that it runs.
func (g *graph) close() {
	var work []int32
	queued := make([]bool, len(g.nodes))
	for i := range g.nodes {
		if g.nodes[i].Does != 0 {
			work, queued[i] = append(work, int32(i)), true
		}
	}
	for ; len(work) > 0; work = work[1:] {
		n := &g.nodes[work[0]]
		queued[work[0]] = false
		if n.Does&Opaque != 0 {
			n.Does |= Draws | depends
		}
		if n.piece != nil && n.immutable && n.Does&depends != 0 {
			n.Does, n.own = n.Does|Folds, n.own|Folds
		}
		for _, caller := range n.callers {
			if g.nodes[caller].Add(n.Reach) && !queued[caller] {
				work, queued[caller] = append(work, caller), true
			}
		}
	}
}

// suspects are the pieces that make statements pay.
func (g *graph) suspects() (all []Suspect) {
	const most = 3
	callees := make([][]string, len(g.nodes))
	reachedBy := make([][]string, len(g.nodes))
	for i, n := range g.nodes {
		if n.piece == nil || n.Does&costly == 0 {
			continue
		}
		for _, caller := range g.piecesAbove(int32(i)) {
			reachedBy[i] = append(reachedBy[i], g.nodes[caller].name)
			if n.function || n.own&costly != 0 || g.nodes[caller].function {
				callees[caller] = append(callees[caller], n.name)
			}
		}
	}
	some := func(names []string) string {
		slices.Sort(names)
		if names = slices.Compact(names); len(names) > most {
			names = append(names[:most], "…")
		}
		return strings.ToValidUTF8(strings.Join(names, ", "), "?")
	}
	for i, n := range g.nodes {
		if n.piece == nil || n.Does&costly == 0 || !n.function && n.own&costly == 0 {
			continue
		}
		why := slices.Clone(n.why)
		if n.own&Folds != 0 {
			why = append(why, "IMMUTABLE, but may depend on the session")
		}
		if callees[i] != nil {
			why = append(why, "reaches "+some(callees[i]))
		}
		all = append(all, Suspect{some([]string{n.name}), n.Does &^ depends, strings.ToValidUTF8(strings.Join(why, "; "), "?"), some(reachedBy[i]),
			strings.ToValidUTF8(n.extension, "?")})
	}
	slices.SortStableFunc(all, func(a, b Suspect) int {
		return strings.Compare(a.Extension+"\x00"+a.Name, b.Extension+"\x00"+b.Name)
	})
	return slices.Compact(all)
}

// piecesAbove are some of the nearest pieces that run a node.
func (g *graph) piecesAbove(from int32) (found []int32) {
	const most = 64
	for seen, i := []int32{from}, 0; i < len(seen); i++ {
		for _, caller := range g.nodes[seen[i]].callers {
			switch {
			case caller == from:
			case g.nodes[caller].piece != nil && (i < 3 || len(found) < most):
				found = append(found, caller)
			case len(seen) < most && !slices.Contains(seen, caller):
				seen = append(seen, caller)
			}
		}
	}
	return found
}

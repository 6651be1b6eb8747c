package catalog

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// maxNamed is the number of callers or callees that a Suspect names.
const maxNamed = 3

// suspectFinder describes the costly code in a closed graph. No verdict depends on it.
type suspectFinder struct {
	*builder
	callees   map[node][]node    // some of the costly ones, for each suspect
	visits    []uint8            // for each node, how many searches have followed all its edges
	namesakes map[[2]int32]int32 // counts triggers by their name and that of their table

	seen, found, callers []node // kept between searches for their memory
}

// suspects are the pieces and expressions that make statements expensive.
func (b *builder) suspects() (all []Suspect) {
	f := suspectFinder{builder: b, callees: map[node][]node{}, namesakes: map[[2]int32]int32{}}
	var nodes []node
	for i := range b.vertices.length {
		n := nodeAt(i + 1)
		if !f.hasLabel(n) || b.reach(n).Does&costly == 0 || f.isRepetition(n) {
			continue
		}
		callers := f.labelledCallers(n)
		for _, caller := range callers {
			f.noteCallee(caller, n)
		}
		if !f.isSuspect(n) {
			continue
		}
		s := Suspect{Name: f.label(n), Does: b.reach(n).Does &^ depends, ReachedBy: f.someLabels(callers),
			Extension: strings.ToValidUTF8(f.codeOf(n).extension, "?")}
		all = append(all, s)
		nodes = append(nodes, n)
		b.verdictBytes += s.bytes()
		if !b.fits(sliceBytes(f.visits) + mapBytes(f.callees) + mapBytes(f.namesakes)) {
			return nil
		}
	}
	for i, n := range nodes {
		all[i].Why = f.why(n)
		b.verdictBytes += textBytes(all[i].Why)
	}
	slices.SortFunc(all, func(a, b Suspect) int {
		return cmp.Or(cmp.Compare(a.Extension, b.Extension), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Why, b.Why),
			cmp.Compare(a.ReachedBy, b.ReachedBy), cmp.Compare(a.Does, b.Does))
	})
	return slices.Clone(slices.Compact(all))
}

func (f *suspectFinder) hasLabel(n node) bool {
	kind := f.vertex(n).kind
	return kind == pieceVertex || kind == expressionVertex
}

func (f *suspectFinder) label(n node) string {
	if p := f.piece(n); p != nil {
		return strings.ToValidUTF8(p.name, "?")
	}
	return strings.ToValidUTF8(f.describe(f.expressions.at(f.vertex(n).detail)), "?")
}

// codeOf returns the piece that says what a node with a label does itself.
func (f *suspectFinder) codeOf(n node) *piece {
	if v := f.vertex(n); v.kind == expressionVertex {
		n = f.expressions.at(v.detail).code
	}
	return f.piece(n)
}

// isSuspect reports whether a costly node is listed. A trigger, for example, is only named as the caller of its function.
func (f *suspectFinder) isSuspect(n node) bool {
	p := f.codeOf(n)
	return p.function || p.own&costly != 0
}

// isRepetition reports whether a node is a trigger that is no suspect, and enough of its namesakes in other schemas have been seen.
func (f *suspectFinder) isRepetition(n node) bool {
	v := f.vertex(n)
	if v.kind != expressionVertex || f.isSuspect(n) {
		return false
	}
	e := f.expressions.at(v.detail)
	if e.kind != codeTrigger {
		return false
	}
	names := [2]int32{e.name, f.relations[e.owner].name}
	if f.namesakes[names] > maxNamed {
		return true
	}
	f.namesakes[names]++
	return false
}

func (f *suspectFinder) noteCallee(caller, callee node) {
	const most = 16
	isOfInterest := f.codeOf(caller).function || f.isSuspect(caller) && f.isSuspect(callee)
	if !isOfInterest {
		return
	}
	if known := f.callees[caller]; len(known) < most && !slices.Contains(known, callee) {
		f.callees[caller] = append(known, callee)
	}
}

func (f *suspectFinder) why(n node) string {
	p := f.codeOf(n)
	why := slices.Clone(p.why)
	if p.immutable && p.own&Folds != 0 {
		why = append(why, "IMMUTABLE, but may depend on the session")
	}
	if callees := f.callees[n]; callees != nil {
		why = append(why, "reaches "+f.someLabels(callees))
	}
	return strings.ToValidUTF8(strings.Join(why, "; "), "?")
}

// someLabels lists the labels of some of the nodes in alphabetical order. It prefers the first vertices, and sorts its argument.
func (f *suspectFinder) someLabels(nodes []node) string {
	slices.Sort(nodes)
	var labels []string
	for i := 0; i < len(nodes) && len(labels) <= maxNamed; i++ {
		if label := f.label(nodes[i]); !slices.Contains(labels, label) {
			labels = append(labels, label)
		}
	}
	slices.Sort(labels)
	if len(labels) > maxNamed {
		labels[maxNamed] = "…"
	}
	return strings.Join(labels, ", ")
}

// labelledCallers returns some of the nearest nodes with a label that run a node. The result is valid until the next call.
func (f *suspectFinder) labelledCallers(from node) []node {
	const maxSeen, fewEdges = 64, 32
	if f.visits == nil {
		f.visits = make([]uint8, nodeAt(f.vertices.length+1))
	}
	f.seen = append(f.seen[:0], from)
	f.found = f.found[:0]
	for i := 0; i < len(f.seen); i++ {
		n := f.seen[i]
		// One name may stand for thousands of objects and have thousands of callers. Following all pairs would take minutes.
		maxEdges := fewEdges
		if f.visits[n] <= maxNamed {
			f.visits[n]++
			maxEdges = math.MaxInt
		} else if !f.isSuspect(from) {
			continue
		}
		f.callers = f.appendCallers(f.callers[:0], n, maxEdges)
		for _, caller := range f.callers {
			switch {
			case caller == from:
			case f.hasLabel(caller):
				f.found = append(f.found, caller)
			case len(f.seen) < maxSeen && !slices.Contains(f.seen, caller):
				f.seen = append(f.seen, caller)
			}
		}
	}
	return f.found
}

package catalog

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// maxListedLabels is the number of callers or callees that a StatefulCode names.
const maxListedLabels = 3

// statefulCodeFinder describes the database's code that makes statements more expensive for Fencepost, for example by changing settings
// (costlyEffects). It runs after the effects have been propagated through the call graph. The result is only a report, and no decision
// depends on it.
type statefulCodeFinder struct {
	*graphBuilder
	callees          map[graphNode][]graphNode // for each reported node, some of its callees that have costlyEffects
	visits           []uint8                   // for each node, how many searches have followed all its edges
	sameNameTriggers map[[2]int32]int32        // counts triggers by their name and that of their table

	seen, found, callers []graphNode // scratch space that the searches reuse
}

// findStatefulCode returns a sorted report of the functions and stored expressions that make statements expensive. It returns nil if it
// exceeds the memory limit.
func (b *graphBuilder) findStatefulCode() (all []StatefulCode) {
	f := statefulCodeFinder{graphBuilder: b, callees: map[graphNode][]graphNode{}, sameNameTriggers: map[[2]int32]int32{}}
	var nodes []graphNode
	for i := range b.vertices.length {
		n := nodeAt(i + 1)
		if !f.hasLabel(n) || b.effectsOf(n).Flags&costlyEffects == 0 || f.isRepeatedTrigger(n) {
			continue
		}
		callers := f.labeledCallers(n)
		for _, caller := range callers {
			f.addCallee(caller, n)
		}
		if !f.isReported(n) {
			continue
		}
		s := StatefulCode{Name: f.label(n), Flags: b.effectsOf(n).Flags &^ sessionDependent, IndirectCallers: f.joinSomeLabels(callers),
			Extension: strings.ToValidUTF8(f.codeOf(n).extension, "?")}
		all = append(all, s)
		nodes = append(nodes, n)
		b.resultBytes += s.bytes()
		if !b.fitsMemoryLimit(sliceBytes(f.visits) + mapBytes(f.callees) + mapBytes(f.sameNameTriggers)) {
			return nil
		}
	}
	for i, n := range nodes {
		all[i].Reason = f.explain(n)
		b.resultBytes += textBytes(all[i].Reason)
	}
	slices.SortFunc(all, func(a, b StatefulCode) int {
		return cmp.Or(cmp.Compare(a.Extension, b.Extension), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Reason, b.Reason),
			cmp.Compare(a.IndirectCallers, b.IndirectCallers), cmp.Compare(a.Flags, b.Flags))
	})
	return slices.Clone(slices.Compact(all))
}

func (f *statefulCodeFinder) hasLabel(n graphNode) bool {
	kind := f.vertex(n).kind
	return kind == labeledVertex || kind == expressionVertex
}

func (f *statefulCodeFinder) label(n graphNode) string {
	if p := f.labeledCodeOf(n); p != nil {
		return strings.ToValidUTF8(p.name, "?")
	}
	return strings.ToValidUTF8(f.expressionLabel(f.expressions.at(f.vertex(n).detailIndex)), "?")
}

// codeOf returns the description of what a node's own code does. The node must be labeled, that is, have a name in the report. For a stored
// expression, the result describes the code that all equal expressions share.
func (f *statefulCodeFinder) codeOf(n graphNode) *labeledCode {
	if v := f.vertex(n); v.kind == expressionVertex {
		n = f.expressions.at(v.detailIndex).code
	}
	return f.labeledCodeOf(n)
}

// isReported reports whether a node that has costlyEffects gets an entry of its own in the report. A trigger, for example, is usually only
// named as the caller of its function.
func (f *statefulCodeFinder) isReported(n graphNode) bool {
	p := f.codeOf(n)
	return p.isFunction || p.ownFlags&costlyEffects != 0
}

// isRepeatedTrigger reports whether a node is a trigger that the report can skip. Such a trigger has no entry of its own in the report, and
// more than maxListedLabels triggers with the same name and table name have been seen in other schemas. Each call counts the trigger as
// seen.
func (f *statefulCodeFinder) isRepeatedTrigger(n graphNode) bool {
	v := f.vertex(n)
	if v.kind != expressionVertex || f.isReported(n) {
		return false
	}
	e := f.expressions.at(v.detailIndex)
	if e.kind != codeTrigger {
		return false
	}
	names := [2]int32{e.name, f.relations[e.owner].name}
	if f.sameNameTriggers[names] > maxListedLabels {
		return true
	}
	f.sameNameTriggers[names]++
	return false
}

func (f *statefulCodeFinder) addCallee(caller, callee graphNode) {
	const most = 16
	isOfInterest := f.codeOf(caller).isFunction || f.isReported(caller) && f.isReported(callee)
	if !isOfInterest {
		return
	}
	if known := f.callees[caller]; len(known) < most && !slices.Contains(known, callee) {
		f.callees[caller] = append(known, callee)
	}
}

func (f *statefulCodeFinder) explain(n graphNode) string {
	p := f.codeOf(n)
	why := slices.Clone(p.reasons)
	if p.isImmutable && p.ownFlags&FoldsSessionValue != 0 {
		why = append(why, "IMMUTABLE, but may depend on the session")
	}
	if callees := f.callees[n]; callees != nil {
		why = append(why, "reaches "+f.joinSomeLabels(callees))
	}
	return strings.ToValidUTF8(strings.Join(why, "; "), "?")
}

// joinSomeLabels lists the labels of up to maxListedLabels of the nodes in alphabetical order. It prefers the nodes with the lowest
// numbers, and sorts nodes in place.
func (f *statefulCodeFinder) joinSomeLabels(nodes []graphNode) string {
	slices.Sort(nodes)
	var labels []string
	for i := 0; i < len(nodes) && len(labels) <= maxListedLabels; i++ {
		if label := f.label(nodes[i]); !slices.Contains(labels, label) {
			labels = append(labels, label)
		}
	}
	slices.Sort(labels)
	if len(labels) > maxListedLabels {
		labels[maxListedLabels] = "…"
	}
	return strings.Join(labels, ", ")
}

// labeledCallers returns some of the nearest callers of a node that are labeled, that is, have a name in the report. They call the node
// directly or through unlabeled nodes. The result is valid until labeledCallers is called again.
func (f *statefulCodeFinder) labeledCallers(from graphNode) []graphNode {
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
		if f.visits[n] <= maxListedLabels {
			f.visits[n]++
			maxEdges = math.MaxInt
		} else if !f.isReported(from) {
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

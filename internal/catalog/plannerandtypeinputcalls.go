package catalog

import (
	"slices"
	"strings"
)

// This file covers two ways in which a stored expression can run although the statement neither writes to its table nor names its type. The
// planner may evaluate the expression, or a function such as pg_input_is_valid may run it.

// linkPlanner adds edges to the call graph from the planning of a query on table to the functions in c that the planner may evaluate. c is
// one of the table's checks, indexes or statistics objects. The planner calls IMMUTABLE functions whose arguments are constant, and also
// looks for such calls in the bodies of SQL functions.
func (b *graphBuilder) linkPlanner(table uint32, c *bodyAnalysis) {
	var planner graphNode
	for _, r := range c.objectRefs {
		f := b.functions[r.oid]
		if r.class != classFunction || f == nil {
			continue
		}
		if mayBeEvaluated := f.immutable || f.language == "sql"; !mayBeEvaluated {
			continue
		}
		if planner == 0 {
			planner = b.addVertex(plannerVertex, 0)
			b.addCallEdge(b.relationNode(table, usePlanning), planner)
			b.plannerNodes = append(b.plannerNodes, planner)
		}
		b.addCallEdge(planner, b.objectNode(r.objectID, useCall))
	}
}

// plannerRunsCode reports whether planning a query of any table can have side effects. It must be called after propagateEffects.
func (b *graphBuilder) plannerRunsCode() bool {
	return slices.ContainsFunc(b.plannerNodes, func(n graphNode) bool { return b.effectsIDForCallers(n) != 0 })
}

var (
	// domainCheckingFunctions convert a value to a type that is passed as an argument, so they may run the checks of any domain.
	domainCheckingFunctions = strings.Fields(`pg_input_is_valid pg_input_error_info domain_in array_in record_in range_in multirange_in
		pg_restore_attribute_stats pg_restore_extended_stats`)
	// indexEvaluatingFunctions evaluate the expressions of an index or a statistics object that is passed as an argument. Some of them
	// belong to the extension amcheck.
	indexEvaluatingFunctions = strings.Fields(`brin_summarize_new_values brin_summarize_range bt_index_check bt_index_parent_check pg_restore_extended_stats`)
)

// registerIndirectCallers links the names in domainCheckingFunctions and indexEvaluatingFunctions to all code that these functions may run.
func (b *graphBuilder) registerIndirectCallers() {
	for _, name := range domainCheckingFunctions {
		b.registerName(name, useCall, b.anyDomain)
	}
	for _, name := range indexEvaluatingFunctions {
		b.registerName(name, useCall, b.nameNode(anyName, useChecksAndIndexes))
	}
}

// linkIndirectCaller handles a call of the named built-in function in a pg_node_tree. Some built-ins run other code, namely domain checks
// or index expressions. For those, it links the calling node to all code that the function may run.
func (b *graphBuilder) linkIndirectCaller(from graphNode, name string) {
	if isIndirectCaller(name) {
		b.addCallEdge(from, b.nameNode(lookupHash(name), useCall))
		b.c.hasIndirectCaller = true
	}
}

func isIndirectCaller(name string) bool {
	return slices.Contains(domainCheckingFunctions, name) || slices.Contains(indexEvaluatingFunctions, name)
}

package catalog

import (
	"slices"
	"strings"
)

// This file has two ways in which an expression runs without a write to its table, and without the name of its type in the statement.

// linkPlanner lets a read of a table reach what the planner evaluates in one of its checks, indexes or statistics. The planner calls
// IMMUTABLE functions whose arguments are constant, and looks for such calls in the bodies of functions in SQL.
func (b *builder) linkPlanner(table uint32, c *code) {
	var planner node
	for _, r := range c.refs {
		f := b.functions[r.oid]
		if r.class != aFunction || f == nil {
			continue
		}
		if mayBeEvaluated := f.immutable || f.language == "sql"; !mayBeEvaluated {
			continue
		}
		if planner == 0 {
			planner = b.add(plannerVertex, 0)
			b.runs(b.table(table, planned), planner)
			b.planners = append(b.planners, planner)
		}
		b.runs(planner, b.of(r.object, call))
	}
}

// plannerRunsCode is called when the graph is closed.
func (b *builder) plannerRunsCode() bool {
	return slices.ContainsFunc(b.planners, func(n node) bool { return b.reachForCallers(n) != 0 })
}

var (
	// typeReaders convert a value to a type that is only their argument, and so run the checks of any domain.
	typeReaders = strings.Fields(`pg_input_is_valid pg_input_error_info domain_in array_in record_in range_in multirange_in
		pg_restore_attribute_stats pg_restore_extended_stats`)
	// indexReaders evaluate the expressions of an index or a statistics object that is only their argument. Some belong to the extension amcheck.
	indexReaders = strings.Fields(`brin_summarize_new_values brin_summarize_range bt_index_check bt_index_parent_check pg_restore_extended_stats`)
)

// nameIndirectCallers lets the names of those functions reach what they may run.
func (b *builder) nameIndirectCallers() {
	for _, name := range typeReaders {
		b.name(name, call, b.anyDomain)
	}
	for _, name := range indexReaders {
		b.name(name, call, b.byName(anyName, maintain))
	}
}

// linkIndirectCaller does the same for a call of a built-in function in an expression that the server keeps parsed.
func (b *builder) linkIndirectCaller(from node, name string) {
	if isIndirectCaller(name) {
		b.runs(from, b.byName(nameOf(name), call))
		b.c.hasIndirectCaller = true
	}
}

func isIndirectCaller(name string) bool {
	return slices.Contains(typeReaders, name) || slices.Contains(indexReaders, name)
}

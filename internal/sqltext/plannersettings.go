package sqltext

import "bytes"

// The settings that the planner reads (manual, "Query Planning" and "Resource Consumption"). Most are matched by a part of their name,
// so that those of later versions count too.
var (
	plannerPrefixes = []string{
		"enable_", "geqo", "jit", "min_parallel_", "max_parallel_workers", "min_eager_agg_",
		// These extensions have index types or planner hooks.
		"hnsw.", "ivfflat.", "diskann.", "vchordrq.", "pg_hint_plan.", "hypopg.", "citus.", "columnar.", "timescaledb.",
		"pg_plan_advice.", "pg_stash_advice.",
	}
	plannerSuffixes = []string{"_cost", "_collapse_limit"}
	plannerNames    = []string{
		"work_mem", "hash_mem_multiplier", "effective_cache_size", "constraint_exclusion", "cursor_tuple_fraction", "plan_cache_mode",
		"recursive_worktable_factor", "parallel_leader_participation", "debug_parallel_query", "force_parallel_mode",
	}
)

// AffectsPlans reports whether a setting influences which plan the server chooses. The server keeps a cached plan when such a setting
// changes. The plan can affect the result, because an approximate index, such as pgvector's, returns different rows than a sequential scan.
func AffectsPlans(name []byte) bool {
	for _, prefix := range plannerPrefixes {
		if len(name) >= len(prefix) && equalsLower(name[:len(prefix)], prefix) {
			return true
		}
	}
	if isCustom := bytes.IndexByte(name, '.') >= 0; isCustom {
		return false
	}
	for _, suffix := range plannerSuffixes {
		if len(name) >= len(suffix) && equalsLower(name[len(name)-len(suffix):], suffix) {
			return true
		}
	}
	for _, known := range plannerNames {
		if equalsLower(name, known) {
			return true
		}
	}
	return false
}

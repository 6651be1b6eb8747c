package catalog

import (
	"flag"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"fencepost/internal/sqltext"
	"fencepost/soak/rig/pgcluster"
)

var rewrite = flag.Bool("rewrite", false, "add to builtins.txt the functions of the version of PostgreSQL that FENCEPOST_PG names")

// callableBuiltins are those that SQL can call, and whether each has a form that is not immutable.
func callableBuiltins(t *testing.T, node *pgcluster.Node, into map[string]bool) {
	t.Helper()
	var names []string
	var mutable []bool
	err := node.QueryRow(t.Context(), `SELECT array_agg(proname::text), array_agg(provolatile <> 'i') FROM pg_proc WHERE oid < 16384
		AND (NOT 'internal'::regtype = ANY (proargtypes) AND prorettype::regtype::text !~ 'internal|_handler|trigger' OR prorettype = 'tsm_handler'::regtype)
		AND proname !~ '^binary_upgrade_'`, &names, &mutable)
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range names {
		into[name] = into[name] || mutable[i]
	}
}

func checkBuiltins(t *testing.T, node *pgcluster.Node) {
	all := map[string]bool{}
	callableBuiltins(t, node, all)
	for _, s := range typeDependentBuiltins {
		for name := range strings.FieldsSeq(s.names) {
			delete(all, name)
		}
	}
	checkVolatileBuiltins(t, node)
	for name, mutable := range all {
		if w := builtinWords.get(sqltext.HashName(name)); w == nil || !w.isCallable || mutable && w.flags&sessionDependent == 0 {
			t.Errorf("%s is not in builtins.txt as it is in the server: see what it does to a session, then run TestBuiltins with -rewrite", name)
		}
	}
}

func TestBuiltins(t *testing.T) {
	if !*rewrite {
		t.Skip("writes builtins.txt with -rewrite; TestOnPostgreSQL checks it")
	}
	all := map[string]bool{}
	immutable, others, _ := strings.Cut(builtinNames, "\n\n")
	for name := range strings.FieldsSeq(immutable) {
		all[name] = false
	}
	for name := range strings.FieldsSeq(others) {
		all[name] = true
	}
	callableBuiltins(t, pgcluster.New(t, pgcluster.Options{}).Primary(), all)
	var parts [2]string
	for i := range parts {
		line := ""
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if all[name] != (i == 1) {
				continue
			}
			if len(line)+len(name) > 150 {
				parts[i], line = parts[i]+strings.TrimSpace(line)+"\n", ""
			}
			line += name + " "
		}
		parts[i] += strings.TrimSpace(line) + "\n"
	}
	if err := os.WriteFile("builtins.txt", []byte(parts[0]+"\n"+parts[1]), 0o644); err != nil {
		t.Fatal(err)
	}
}

package prepared

import (
	"runtime"
	"sync/atomic"
	"testing"
	"weak"

	"fencepost/internal/catalog"
	"fencepost/test/kit/fakecatalog"
)

// emptyCatalog returns a new catalog of a database that has no objects.
func emptyCatalog(t *testing.T) *catalog.Catalog {
	t.Helper()
	rows := fakecatalog.Rows{"F|1|0", "N|2200|public", "Z|0"}
	c, _, err := catalog.Fetch(rows, nil, catalog.FetchOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Every DDL makes a new catalog. A statement that is not used again must not keep the one that it was last judged by.
func TestStatementKeepsNoCatalogAlive(t *testing.T) {
	name := []byte("s")
	uses := map[string]func(*Names, *catalog.Catalog){
		"Reach":  func(names *Names, c *catalog.Catalog) { names.SideEffects(c, name) },
		"Choose": func(names *Names, c *catalog.Catalog) { WhyNotStandbySafe(names, new(catalog.ReadClassifier), c, name) },
	}
	for what, use := range uses {
		t.Run(what, func(t *testing.T) {
			names := NewNames(&Store{Budget: new(budget), Clock: new(atomic.Uint64)})
			if err := names.Define(name, []byte("SELECT 1\x00\x00\x00"), ""); err != nil {
				t.Fatal(err)
			}
			outdated := emptyCatalog(t)
			watched := weak.Make(outdated)
			use(names, outdated)
			runtime.GC()
			if watched.Value() != nil {
				t.Error("the catalog is still in memory")
			}
			runtime.KeepAlive(names)
		})
	}
}

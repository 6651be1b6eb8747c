package arch

import (
	"go/ast"
	"testing"
)

// After make test, CI runs a package again only if its own test files ask for the flag -short. If shared equipment asked for it, the
// tests that use this equipment would never run at their full length.
func TestOnlyTestFilesAreShortened(t *testing.T) {
	for _, s := range sources(t) {
		if s.isTest() {
			continue
		}
		for node := range ast.Preorder(s.ast) {
			selector, ok := node.(*ast.SelectorExpr)
			if !ok || selector.Sel.Name != "Short" {
				continue
			}
			if pkg, ok := selector.X.(*ast.Ident); ok && pkg.Name == s.imports()["testing"] {
				t.Errorf("%s: only a test file may call testing.Short", s.at(node))
			}
		}
	}
}

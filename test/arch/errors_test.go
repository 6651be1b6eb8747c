package arch

import (
	"fmt"
	"go/ast"
	"slices"
)

// The errors of the console's commands do not concern applications. The error in autoprepare.go answers a cancel request.
var (
	foldersWithUnnotedErrors = []string{"actors/admin", "actors/frontend/console"}
	filesWithUnnotedErrors   = []string{"actors/frontend/autoprepare/autoprepare.go"}
)

// checkNotedErrors finds a function that encodes an error for a client without a call of NoteError. The status page would stay green
// while clients get that error.
func checkNotedErrors(s source) (problems []string) {
	if s.support() || slices.Contains(foldersWithUnnotedErrors, s.dir()) || slices.Contains(filesWithUnnotedErrors, s.name) {
		return nil
	}
	for _, declaration := range s.ast.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if ok && mentions(function, "AppendError") && !mentions(function, "NoteError") {
			problems = append(problems, fmt.Sprintf("%s: %s sends an error and does not call NoteError", s.at(function), function.Name))
		}
	}
	return problems
}

func mentions(function *ast.FuncDecl, name string) bool {
	for n := range ast.Preorder(function) {
		if selector, ok := n.(*ast.SelectorExpr); ok && selector.Sel.Name == name {
			return true
		}
	}
	return false
}

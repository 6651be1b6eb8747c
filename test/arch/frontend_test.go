package arch

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// checkFrontend holds the shape of a session: only the Frontend's own methods and its parent know it, and among these methods one writes the
// phase, one pauses and resumes the client, and one sends requests of our own.
func checkFrontend(s source) (problems []string) {
	if s.isTest() || s.dir() != "actors/frontend" {
		return nil
	}
	know := func(owner string, fields *ast.FieldList) {
		for _, f := range fields.List {
			if typeName(f.Type) == "Frontend" && !slices.Contains([]string{"Frontend", "Sessions"}, owner) {
				problems = append(problems, fmt.Sprintf("%s: a part of the session knows the Frontend", s.at(f)))
			}
		}
	}
	method := ""
	only := func(n ast.Node, what, by string) {
		if method != "" && method != by {
			problems = append(problems, fmt.Sprintf("%s: only %s may %s", s.at(n), by, what))
		}
	}
	ast.Inspect(s.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeSpec:
			if t, ok := n.Type.(*ast.StructType); ok {
				know(n.Name.Name, t.Fields)
			}
		case *ast.FuncDecl:
			owner := ""
			if n.Recv != nil {
				owner = typeName(n.Recv.List[0].Type)
			}
			know(owner, n.Type.Params)
			if method = owner + "." + n.Name.Name; owner == "console" { // an actor of its own
				method = ""
			}
		case *ast.AssignStmt:
			if slices.ContainsFunc(n.Lhs, func(e ast.Expr) bool { return selects(e, "phase") }) {
				only(n, "assign the phase", "Frontend.enter")
			}
		case *ast.SelectorExpr:
			if selects(n.X, "conn") && (n.Sel.Name == "Pause" || n.Sel.Name == "Resume") {
				only(n, "pause or resume the client", "Frontend.flow")
			}
			if call, ok := n.X.(*ast.CallExpr); ok && selects(call.Fun, "Conversation") && n.Sel.Name == "Sent" && strings.HasPrefix(method, "Frontend.") {
				only(n, "send requests of our own", "Frontend.ask")
			}
		}
		return true
	})
	return problems
}

func selects(e ast.Expr, field string) bool {
	s, ok := e.(*ast.SelectorExpr)
	return ok && s.Sel.Name == field
}

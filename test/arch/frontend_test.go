package arch

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// checkFrontend holds the shape of a session. Only the Frontend's own methods, its parent and the interfaces that it offers to
// its parts know it. Among these methods one writes the phase,
// one pauses and resumes the client, one sends requests of our own, and one sends a client's request again.
func checkFrontend(s source) (problems []string) {
	if s.isTest() || s.dir() != "actors/frontend" {
		return nil
	}
	know := func(owner string, fields *ast.FieldList) {
		for _, f := range fields.List {
			if typeName(f.Type) == "Frontend" && !slices.Contains([]string{"Frontend", "Sessions", "failoverSession", "standbySession"}, owner) {
				problems = append(problems, fmt.Sprintf("%s: a part of the session knows the Frontend", s.at(f)))
			}
		}
	}
	method := ""
	only := func(n ast.Node, what string, by ...string) {
		if !slices.Contains(by, method) {
			problems = append(problems, fmt.Sprintf("%s: only %s may %s", s.at(n), strings.Join(by, ", "), what))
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
			method = owner + "." + n.Name.Name
		case *ast.AssignStmt:
			if slices.ContainsFunc(n.Lhs, func(e ast.Expr) bool { return selects(e, "phase") }) {
				only(n, "assign the phase", "Frontend.enter")
			}
		case *ast.SelectorExpr:
			if selects(n.X, "Conn") && (n.Sel.Name == "Pause" || n.Sel.Name == "Resume") {
				only(n, "pause or resume the client", "Frontend.flow")
			}
			if selects(n.X, "Server") && n.Sel.Name == "NoteSent" {
				only(n, "send requests of our own", "Frontend.sendInternalQuery")
			}
			switch n.Sel.Name {
			case "checkOut": // All but retry ask for the first attempt of a request.
				only(n, "ask for a connection", "Frontend.retry", "Frontend.beginRequest", "Frontend.poolKnown", "failoverSession.CheckOut")
			case "Spoiled":
				if name, isName := n.X.(*ast.Ident); isName && name.Name == "lane" {
					only(n, "ask for another connection", "Frontend.retry", "Frontend.granted")
				}
			case "resendOnSameLease", "restashRequest":
				only(n, "send a request again", "Frontend.retry")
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

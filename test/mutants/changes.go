package main

import (
	"go/ast"
	"go/parser"
	"go/token"
)

// change replaces a part of one line. The part is either a boolean expression, or a statement that is removed.
type change struct {
	file       string
	line       int
	start, end int // These are offsets in the file.
	original   string
	changed    string // It is empty for a statement.
}

// otherOperator has the operators that are replaced, each with its replacement.
var otherOperator = map[token.Token]token.Token{
	token.LAND: token.LOR, token.LOR: token.LAND,
	token.EQL: token.NEQ, token.NEQ: token.EQL,
	token.LSS: token.LEQ, token.LEQ: token.LSS,
	token.GTR: token.GEQ, token.GEQ: token.GTR,
}

var otherBoolean = map[string]string{"true": "false", "false": "true"}

// changeFinder collects the changes that can be made in one file.
type changeFinder struct {
	positions *token.FileSet
	text      string
	found     []change
}

// findChanges returns every change that can be made in the file's functions.
func findChanges(file, text string) ([]change, error) {
	finder := changeFinder{positions: token.NewFileSet(), text: text}
	syntax, err := parser.ParseFile(finder.positions, file, text, 0)
	if err != nil {
		return nil, err
	}
	for _, declaration := range syntax.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok {
			ast.Inspect(function, finder.visit)
		}
	}
	return finder.found, nil
}

func (f *changeFinder) visit(node ast.Node) (descend bool) {
	switch n := node.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST // A constant cannot depend on a switch.
	case *ast.ExprStmt:
		return !isLogLine(n.X)
	case *ast.BlockStmt:
		f.addRemovals(n.List)
	case *ast.CaseClause:
		f.addRemovals(n.Body)
	case *ast.IfStmt:
		f.add(n.Cond, "!("+f.source(n.Cond)+")")
	case *ast.BinaryExpr:
		if other, ok := otherOperator[n.Op]; ok {
			f.add(n, f.operand(n.X)+" "+other.String()+" "+f.operand(n.Y))
		}
	case *ast.Ident:
		if other, ok := otherBoolean[n.Name]; ok {
			f.add(n, other)
		}
	}
	return true
}

func (f *changeFinder) addRemovals(statements []ast.Stmt) {
	for _, statement := range statements {
		if isRemovable(statement) {
			f.add(statement, "")
		}
	}
}

// add ignores a node that takes several lines.
func (f *changeFinder) add(node ast.Node, changed string) {
	start := f.positions.Position(node.Pos())
	end := f.positions.Position(node.End())
	if start.Line == end.Line {
		f.found = append(f.found, change{start.Filename, start.Line, start.Offset, end.Offset, f.source(node), changed})
	}
}

func (f *changeFinder) source(node ast.Node) string {
	return f.text[f.positions.Position(node.Pos()).Offset:f.positions.Position(node.End()).Offset]
}

// operand puts a chain of || in parentheses, so that it stays together when the operator beside it becomes &&.
func (f *changeFinder) operand(expression ast.Expr) string {
	if binary, ok := expression.(*ast.BinaryExpr); ok && binary.Op == token.LOR {
		return "(" + f.source(expression) + ")"
	}
	return f.source(expression)
}

// isRemovable reports whether the function still compiles without the statement, and does more than log less.
func isRemovable(statement ast.Stmt) bool {
	switch s := statement.(type) {
	case *ast.AssignStmt:
		return s.Tok != token.DEFINE
	case *ast.ExprStmt:
		return !isLogLine(s.X) && calleeName(s.X) != "panic"
	case *ast.IncDecStmt, *ast.DeferStmt:
		return true
	}
	return false
}

// isLogLine recognises zerolog's last call in a chain.
func isLogLine(expression ast.Expr) bool {
	return calleeName(expression) == "Msg"
}

// calleeName is the name of the function or method that the expression calls. It is empty for any other expression.
func calleeName(expression ast.Expr) string {
	call, ok := expression.(*ast.CallExpr)
	if !ok {
		return ""
	}
	switch callee := call.Fun.(type) {
	case *ast.Ident:
		return callee.Name
	case *ast.SelectorExpr:
		return callee.Sel.Name
	}
	return ""
}

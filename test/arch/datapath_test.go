package arch

import (
	"fmt"
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

var (
	dataPath = regexp.MustCompile(`^(actors/(frontend|backend)|internal/request)(/|$)`)
	// handlesRequests matches the packages that are given a client's messages, besides package request.
	handlesRequests = regexp.MustCompile(`^(actors/frontend|internal/(replay|querystats|tracing))(/|$)`)
)

// checkHeaders keeps side effects out of the headers of if and switch statements in the data path, where a reader would overlook them.
func checkHeaders(s source) (problems []string) {
	if s.isTest() || !dataPath.MatchString(s.dir()) {
		return nil
	}
	ast.Inspect(s.ast, func(n ast.Node) bool {
		var header ast.Stmt
		switch n := n.(type) {
		case *ast.IfStmt:
			header = n.Init
		case *ast.SwitchStmt:
			header = n.Init
		}
		if assignsField(header) {
			problems = append(problems, fmt.Sprintf("%s: the header assigns to a field; make that a statement of its own", s.at(header)))
		}
		return true
	})
	return problems
}

func assignsField(statement ast.Stmt) bool {
	isNoVariable := func(e ast.Expr) bool {
		_, isVariable := e.(*ast.Ident)
		return !isVariable
	}
	switch statement := statement.(type) {
	case *ast.AssignStmt:
		return slices.ContainsFunc(statement.Lhs, isNoVariable)
	case *ast.IncDecStmt:
		return isNoVariable(statement.X)
	}
	return false
}

// checkBackendFields keeps the fields of a Backend private, so that what belongs to one client cannot be noted there. Only its
// parts are exported, and their own fields are private in turn.
func checkBackendFields(s source) (problems []string) {
	if !strings.HasPrefix(s.dir(), "actors/backend") {
		return nil
	}
	parts := []string{"State", "Cleaner", "CancelSender", "Exchanger", "Guard"}
	ast.Inspect(s.ast, func(n ast.Node) bool {
		spec, ok := n.(*ast.TypeSpec)
		if !ok || spec.Name.Name != "Backend" && !slices.Contains(parts, spec.Name.Name) {
			return true
		}
		for _, field := range spec.Type.(*ast.StructType).Fields.List {
			isPart := func(part string) bool { return strings.HasSuffix(types.ExprString(field.Type), part) }
			if spec.Name.Name == "Backend" && slices.ContainsFunc(parts, isPart) {
				continue
			}
			embedsExported := len(field.Names) == 0 && ast.IsExported(typeName(field.Type))
			if embedsExported || slices.ContainsFunc(field.Names, (*ast.Ident).IsExported) {
				problems = append(problems, fmt.Sprintf("%s: a field of %s is exported", s.at(field), spec.Name.Name))
			}
		}
		return true
	})
	return problems
}

// checkOneReader finds code outside package request that takes the body of a message apart at its zero bytes, or decodes it.
func checkOneReader(s source) (problems []string) {
	if s.isTest() || !handlesRequests.MatchString(s.dir()) {
		return nil
	}
	isBody := func(e ast.Expr) bool {
		name, _ := e.(*ast.Ident)
		return selects(e, "Body") || name != nil && name.Name == "body"
	}
	ast.Inspect(s.ast, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok || len(call.Args) == 0 || !isBody(call.Args[0]) {
			return true
		}
		if selects(call.Fun, "Cut") || selects(call.Fun, "IndexByte") || selects(call.Fun, "Decode") || selects(call.Fun, "DecodeExtendedMessage") {
			problems = append(problems, fmt.Sprintf("%s: only package request takes a client's messages apart", s.at(call)))
		}
		return true
	})
	return problems
}

// readsClients matches the packages that follow the boundaries of a client's messages.
var readsClients = regexp.MustCompile(`^(internal/(wire|request)|actors/frontend(/(client|login|console|relay))?|supervisor)$`)

// checkOneCut finds code outside package conversation that could cut a server's bytes into messages, and a second caller of
// SplitAnswers. The packages that read clients are given a server's bytes only as conversation.Answers.
func checkOneCut(s source) (problems []string) {
	if s.isTest() || s.support() || s.dir() == "internal/conversation" {
		return nil
	}
	ast.Inspect(s.ast, func(n ast.Node) bool {
		selector, ok := n.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		owner, _ := selector.X.(*ast.Ident)
		isFromWire := owner != nil && owner.Name == "wire"
		isScanner := isFromWire && selector.Sel.Name == "Scanner" && !readsClients.MatchString(s.dir())
		skipsRows := isFromWire && selector.Sel.Name == "LeadingRowsLen"
		isOnConversation := selects(selector.X, "conversation") || selects(selector.X, "Server")
		isSecondCut := isOnConversation && selector.Sel.Name == "SplitAnswers" && s.name != "actors/backend/stream.go"
		if isScanner || skipsRows || isSecondCut {
			problems = append(problems, fmt.Sprintf("%s: only Backend.OnData has a server's bytes cut into messages", s.at(selector)))
		}
		return true
	})
	return problems
}

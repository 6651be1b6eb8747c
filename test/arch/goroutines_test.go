package arch

import (
	"fmt"
	"go/ast"
	"go/types"
	"path"
	"slices"
	"testing"
)

// unguarded are the names by which code could run without a supervisor, by package.
var unguarded = map[string][]string{
	"time":                           {"AfterFunc"},
	"context":                        {"AfterFunc"},
	"runtime":                        {"SetFinalizer"},
	"golang.org/x/sync/errgroup":     {"Group", "WithContext"},
	"golang.org/x/sync/singleflight": {"Group"},
	protoactor + "actor":             {"PropsFromProducer", "PropsFromFunc", "PropsFromProducerWithActorSystem"},
}

// checkGoroutines finds what a panic could end the process in, and recoveries that nothing would log or count.
func checkGoroutines(s source) (problems []string) {
	if s.support() || s.dir() == "internal/guard" {
		return nil
	}
	refuse := func(n ast.Node, what string) {
		problems = append(problems, fmt.Sprintf("%s: %s is not supervised; use internal/guard or internal/supervision", s.at(n), what))
	}
	imports := s.imports()
	isEventLoop := s.dir() == "internal/eventloop"
	if isEventLoop || s.dir() == "internal/supervision" { // They make the props for all others.
		delete(imports, protoactor+"actor")
	}
	groups := guardGroups(s)
	for n := range ast.Preorder(s.ast) {
		switch n := n.(type) {
		case *ast.GoStmt:
			refuse(n, "go")
		case *ast.Ident:
			if n.Name == "recover" && !isEventLoop {
				refuse(n, "recover")
			}
		case *ast.CallExpr:
			if isQualified(n.Fun, "runtime", "AddCleanup") && !isQualified(n.Args[1], "guard", "LogPanicAndContinue") {
				refuse(n, "runtime.AddCleanup")
			}
		case *ast.SelectorExpr:
			if receiver := types.ExprString(n.X); n.Sel.Name == "Go" && receiver != "guard" && !groups[receiver] {
				refuse(n, receiver+".Go")
			}
			for from, names := range unguarded {
				if isPackage(n.X, imports[from]) && slices.Contains(names, n.Sel.Name) {
					refuse(n, path.Base(from)+"."+n.Sel.Name)
				}
			}
		}
	}
	return problems
}

// guardGroups returns the variables that a file declares as guard.Group.
func guardGroups(s source) map[string]bool {
	groups := map[string]bool{}
	for n := range ast.Preorder(s.ast) {
		if spec, ok := n.(*ast.ValueSpec); ok && isQualified(spec.Type, "guard", "Group") {
			for _, name := range spec.Names {
				groups[name.Name] = true
			}
		}
	}
	return groups
}

func isQualified(e ast.Expr, pkg, name string) bool {
	selector, ok := e.(*ast.SelectorExpr)
	return ok && isPackage(selector.X, pkg) && selector.Sel.Name == name
}

func TestUnsupervisedStartsAreFound(t *testing.T) {
	const head = `package p; import ("context"; "time"; "golang.org/x/sync/errgroup"; "` + protoactor + `actor"); func f() { `
	for code, want := range map[string]int{
		"go f()":                        1,
		"var g sync.WaitGroup; g.Go(f)": 1,
		"l.work.Go(f)":                  1,
		"var g errgroup.Group":          1,
		"time.AfterFunc(0, f)":          1,
		"context.AfterFunc(ctx, f)":     1,
		"runtime.AddCleanup(p, f, 0)":   1,
		"actor.PropsFromProducer(f)":    1,
		"recover()":                     1,
		"var g guard.Group; g.Go(f)":    0,
		"guard.Go(owner, f)":            0,
	} {
		if got := checkGoroutines(parse(t, "supervisor/p.go", head+code+" }")); len(got) != want {
			t.Errorf("%s: %q, want %d problems", code, got, want)
		}
	}
}

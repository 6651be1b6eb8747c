package panics

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	"fencepost/test/e2e"
)

// A site is its kind, a space, and its place. Every actor and every start of a goroutine is one. So are these functions, which lie in
// the middle of some work.
const (
	inLoading    = "function config.Config.Reload"
	inReload     = "function supervisor.Fencepost.reshard"
	inFullPool   = "function admin.Console.logFullPools"
	inElection   = "function election.Machine.Step"
	inCheckout   = "function lane.Lane.checkout"
	inBarrier    = "function barrier.shardBarrier.onAwaitStandby"
	inSessionEnd = "function frontend.Frontend.closeInOrder"
	inHTTP       = "function web.Server.healthz"
	inCollector  = "function metrics.Collector.collect"
)

var functions = []string{inLoading, inReload, inFullPool, inElection, inCheckout, inBarrier, inSessionEnd, inHTTP, inCollector}

// kinds are those of the sites at the calls of package guard.
var kinds = map[string]string{"guard.Go": "goroutine", "guard.GoRestartOnPanic": "loop", "guard.RunRestartOnPanic": "loop", "guard.AfterFunc": "timer",
	"guard.AfterContextDone": "context", "ownerOf(c.send).Run": "memberlist"}

type build struct {
	program string
	sites   []string // An actor is listed by its Started.
}

var planted = sync.OnceValues(func() (b build, err error) {
	defer try.Catch(&err)
	root := try.Get(filepath.Abs("../..")) // e2e.Main has changed to test/e2e.
	dir := try.Get(os.MkdirTemp(e2e.WorkDir, "planted-"))
	replace := try.Get(outerOverlay())
	for _, folder := range []string{"actors", "cluster", "cmd", "internal", "supervisor"} {
		try.To(filepath.WalkDir(filepath.Join(root, folder), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			f := instrument(path, cmp.Or(replace[path], path))
			if len(f.insertions) == 0 {
				return nil
			}
			b.sites = append(b.sites, f.sites...)
			replace[path] = filepath.Join(dir, strings.ReplaceAll(strings.TrimPrefix(path, root), "/", "-"))
			return os.WriteFile(replace[path], f.result(), 0o600)
		}))
	}
	for _, site := range append([]string{inChecker}, functions...) {
		if !slices.Contains(b.sites, site) {
			return b, fmt.Errorf("the source has no site %q: if it was renamed, change the test's constant", site)
		}
	}
	overlay := filepath.Join(dir, "overlay.json")
	try.To(os.WriteFile(overlay, try.Get(json.Marshal(map[string]any{"Replace": replace})), 0o600))
	// Nearly every package is compiled again, which is quicker without optimizations.
	b.program, err = product.Build(context.Background(), "", dir, "-overlay", overlay, "-gcflags=fencepost/...=-N -l -dwarf=false", "-ldflags=-w")
	return b, err
})

// outerOverlay returns the files that make mutants has replaced. Go takes only one overlay, so ours must include them.
func outerOverlay() (_ map[string]string, err error) {
	defer try.Catch(&err)
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	if path := os.Getenv("FENCEPOST_E2E_OVERLAY"); path != "" {
		try.To(json.Unmarshal(try.Get(os.ReadFile(path)), &overlay))
	}
	return overlay.Replace, nil
}

// file is a source file with the text to insert. No insertion has a line break, so stacks keep their line numbers.
type file struct {
	*ast.File
	text       []byte
	fset       *token.FileSet
	insertions map[token.Pos]string
	sites      []string
}

func instrument(path, readFrom string) *file {
	f := &file{text: try.Get(os.ReadFile(readFrom)), fset: token.NewFileSet(), insertions: map[token.Pos]string{}}
	f.File = try.Get(parser.ParseFile(f.fset, path, f.text, 0))
	for n := range ast.Preorder(f.File) {
		switch n := n.(type) {
		case *ast.FuncDecl:
			f.plantInMethod(n)
		case *ast.CallExpr:
			f.plantInCall(n)
		}
	}
	return f
}

func (f *file) result() []byte {
	f.insertions[f.Name.End()] = `; import "fencepost/test/e2e/panics/trap"`
	text := f.text
	for _, at := range slices.Backward(slices.Sorted(maps.Keys(f.insertions))) {
		text = slices.Insert(text, f.fset.Position(at).Offset, []byte(f.insertions[at])...)
	}
	return text
}

func (f *file) plantInMethod(method *ast.FuncDecl) {
	if method.Recv == nil || f.Name.Name == "supervision" {
		return
	}
	receiver := f.Name.Name + "." + strings.TrimPrefix(types.ExprString(method.Recv.List[0].Type), "*")
	if site := "function " + receiver + "." + method.Name.Name; slices.Contains(functions, site) {
		f.sites = append(f.sites, site)
		f.insertions[method.Body.Lbrace+1] = fmt.Sprintf("trap.At(%q);", site)
	}
	if method.Name.Name == "Receive" && strings.HasSuffix(types.ExprString(method.Type), " actor.Context)") {
		f.sites = append(f.sites, "Started "+receiver)
		f.insertions[method.Body.Lbrace+1] = fmt.Sprintf("defer trap.Receive(%q, %s)();", receiver, method.Type.Params.List[0].Names[0])
	}
}

func (f *file) plantInCall(call *ast.CallExpr) {
	callee := types.ExprString(call.Fun)
	if f.Name.Name == "guard" {
		if callee == "min" && types.ExprString(call.Args[1]) == "maxRestartDelay" {
			f.wrap(call.Args[1], "trap.LongestPause(")
		}
		return
	}
	kind := kinds[callee]
	if kind == "" && strings.HasSuffix(callee, ".Go") {
		kind = "group"
	}
	source := string(f.text[f.fset.Position(call.Lparen).Offset:f.fset.Position(call.Rparen).Offset])
	if onlyStartsALoop := strings.Contains(source, "guard.RunRestartOnPanic("); kind == "" || onlyStartsALoop {
		return
	}
	at := f.fset.Position(call.Pos())
	site := fmt.Sprintf("%s %s/%s:%d", kind, f.Name.Name, filepath.Base(at.Filename), at.Line)
	f.sites = append(f.sites, site)
	work := call.Args[len(call.Args)-1]
	literal, isLiteral := work.(*ast.FuncLit)
	switch {
	case !isLiteral:
		f.wrap(work, fmt.Sprintf("trap.Before(%q, ", site))
	case kind == "context": // These only close a socket, so the panic comes after that.
		f.insertions[literal.Body.Lbrace+1] = fmt.Sprintf("defer trap.At(%q);", site)
	default: // Nothing can panic before the leading defer statements.
		first := slices.IndexFunc(literal.Body.List, func(s ast.Stmt) bool {
			_, isDefer := s.(*ast.DeferStmt)
			return !isDefer
		})
		f.insertions[literal.Body.List[first].Pos()] = fmt.Sprintf("trap.At(%q);", site)
	}
}

func (f *file) wrap(e ast.Expr, opening string) {
	f.insertions[e.Pos()] = opening
	f.insertions[e.End()] = ")"
}

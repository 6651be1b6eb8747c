package arch

import (
	"go/ast"
	"slices"
	"testing"
)

// ownFiles read only what the kernel or Fencepost itself has written.
var ownFiles = []string{"cmd/fencepost/serve.go", "cmd/fencepost/service.go", "internal/eventloop/seccompchildprobe_linux.go", "supervisor/sameportrpc.go"}

// Whoever reads a file uses internal/textfile (decision 0057).
func TestFilesAreReadAsText(t *testing.T) {
	for _, s := range sources(t) {
		if s.isTest() || s.support() || s.dir() == "internal/textfile" || slices.Contains(ownFiles, s.name) ||
			slices.Contains(sortedKeys(s.imports()), module+"/internal/textfile") {
			continue
		}
		ast.Inspect(s.ast, func(n ast.Node) bool {
			if call, ok := n.(*ast.SelectorExpr); ok {
				if pkg, ok := call.X.(*ast.Ident); ok && slices.Contains([]string{"os.ReadFile", "os.Open", "tls.LoadX509KeyPair"}, pkg.Name+"."+call.Sel.Name) {
					t.Errorf("%s calls %s.%s: use internal/textfile", s.name, pkg.Name, call.Sel.Name)
				}
			}
			return true
		})
	}
}

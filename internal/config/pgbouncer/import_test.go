package pgbouncer

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestScripts: "file NAME" makes a file; "import" reads a pgbouncer.ini and prints the result, the notes (behind >) and what the check of
// the result says (behind !).
func TestScripts(t *testing.T) {
	scripts, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	datadriven.Walk(t, scripts, func(t *testing.T, path string) {
		t.Chdir(t.TempDir())
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			name := "pgbouncer.ini"
			if d.Cmd == "file" {
				name = d.CmdArgs[0].Key
			}
			if err := os.WriteFile(name, []byte(strings.ReplaceAll(d.Input, "<CR>", "\r")), 0o600); err != nil {
				t.Fatal(err)
			}
			if d.Cmd == "file" {
				return ""
			}
			made, err := Import(name)
			if err != nil {
				return "error: " + err.Error()
			}
			var b strings.Builder
			b.WriteString(made.Text)
			for _, n := range made.Notes {
				fmt.Fprintln(&b, ">", n.At+":", n)
			}
			if _, err := made.Parse(name); err != nil {
				for line := range strings.Lines(err.Error()) {
					fmt.Fprint(&b, "! ", line)
				}
			}
			dir, _ := os.Getwd()
			return strings.ReplaceAll(b.String(), dir, "DIR")
		})
	})
}

func FuzzImport(f *testing.F) {
	f.Add("[databases]\n* = host=a,b port=1\n[pgbouncer]\nverbose = 1\n%include pgbouncer.ini\n", `"a" "b"`)
	f.Add("\ufeff[databases]\r\n\"a\"\"b\" = host='x ''y' user=\r\n[users]\na=\n[peers]\n1=host=::1\n[x]\n=\n", `"`)
	f.Fuzz(func(t *testing.T, ini, users string) {
		t.Chdir(t.TempDir())
		_ = os.WriteFile("pgbouncer.ini", []byte(ini), 0o600)
		_ = os.WriteFile("userlist.txt", []byte(users), 0o600)
		_, _ = Load("pgbouncer.ini")
	})
}

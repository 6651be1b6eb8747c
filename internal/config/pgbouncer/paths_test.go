package pgbouncer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Imported settings name the same files from any working directory.
func TestImportResolvesLogfileAndPidfile(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for line, want := range map[string]string{
		"logfile = log/a.log": "logfile = " + quote(filepath.Join(dir, "log/a.log")),
		"pidfile = a.pid":     "pidfile = " + quote(filepath.Join(dir, "a.pid")),
		"logfile =":           `logfile = ""`,
	} {
		if err := os.WriteFile("pgbouncer.ini", []byte("[pgbouncer]\n"+line+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		made, err := Import("pgbouncer.ini")
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(made.Text, want) {
			t.Errorf("%s: want %s in\n%s", line, want, made.Text)
		}
	}
}

package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A list that is rewritten in place is empty for a moment, in which its users must not get past their rule.
func TestEmptiedListWaitsForAReloadIfItAdmitsSomebody(t *testing.T) {
	for rules, waits := range map[string]bool{
		"host all @names all reject\nhost all all all md5\n": true,
		"host all @names all md5\nhost all all all trust\n":  true,
		"host all @names all md5\nhost all all all reject\n": false,
	} {
		dir := t.TempDir()
		write := func(name, text string) {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write("hba", rules)
		write("names", "bob\n")
		write("f.toml", "[fencepost]\nauth_type = 'hba'\nauth_hba_file = 'hba'\n[databases.app]\nhosts = ['db:5432']\n[users.bob]\npassword = 'x'\n")
		c, err := Load(filepath.Join(dir, "f.toml"))
		if err != nil {
			t.Fatal(err)
		}
		write("names", "")
		if _, err := c.Again(); (err != nil) != waits || waits && !strings.Contains(err.Error(), "run RELOAD") {
			t.Errorf("%q without a reload: %v", rules, err)
		}
		if _, err := c.Reload(); err != nil {
			t.Errorf("%q: %v", rules, err)
		}
	}
}

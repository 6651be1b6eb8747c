package config

import (
	"os"
	"path/filepath"
	"testing"
)

// These mistakes break the same rules as a removal, and must still leave the running settings in force.
func TestMistakesAreNoRemovals(t *testing.T) {
	const valid = unasked + databases + "[users.app]\npassword = 'file:secret'\n"
	for _, c := range []struct {
		name, file, text string
		read             func(*Config) (*Config, error)
	}{
		{"an empty settings file", "f.toml", "", (*Config).Reload},
		{"a misspelt auth_dbname", "f.toml", "[fencepost]\nauth_dbname = 'ap'\n" + valid, (*Config).Reload},
		{"a new shard without a login", "f.toml", unasked + databases + "[shards.new]\nhosts = ['a:1', 'b:1']\n", (*Config).Reload},
		{"a removal beside a mistake", "f.toml", "[fencepost]\npool_mode = 'x'\n" + unasked + databases, (*Config).Reload},
		{"an emptied password file without RELOAD", "secret", "", (*Config).Again},
	} {
		path := folder(t, map[string]string{"f.toml": valid, "secret": "x"})
		running, err := Load(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), c.file), []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := c.read(running); err == nil {
			t.Errorf("%s is applied", c.name)
		}
	}
}

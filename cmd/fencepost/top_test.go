package main

import (
	"strings"
	"testing"
)

func TestConsoleIsFoundDespiteMistakes(t *testing.T) {
	t.Parallel()
	for _, text := range []string{soundTOML + "pool_mod = 1", soundTOML + "pool_mode = 'open\n", soundTOML + "[users.ops]\n[shards.x\nhosts = 1",
		"[shards.x]\nhosts = ['a'\n" + soundTOML, soundTOML + "auth_file = 'missing'", soundINI + "nonsense", soundINI + "pool_mode = no",
		soundINI + "auth_typ = md5", soundINI + "[databases]\nb = host=a ; old\n%include missing"} {
		cfg, err := options{path: writeFile(t, "settings", text)}.loadForConsole()
		if err == nil || cfg == nil || cfg.Fencepost.ListenPort != 7 {
			t.Errorf("%q: found %t, %v", text, cfg != nil, err)
		}
	}
	// The default port may be that of another process.
	for _, sound := range []string{soundTOML, "[pgbouncer]\npool_mode = no\n" + soundINI} {
		for _, line := range []string{"listen_port 7", "listen_prot = 7", "listen_port = 'x'", "[other]\nlisten_port = 7"} {
			text := strings.Replace(sound, "listen_port = 7", line, 1)
			if cfg, _ := (options{path: writeFile(t, "settings", text)}).loadForConsole(); cfg != nil {
				t.Errorf("%q leads to port %d", text, cfg.Fencepost.ListenPort)
			}
		}
	}
}

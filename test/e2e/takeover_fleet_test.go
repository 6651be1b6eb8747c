package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"fencepost/soak/rig/poll"
)

// -R cannot replace a member of a fleet. It says what to do instead, and the member goes on serving.
func TestTakeoverOfAMemberSaysWhy(t *testing.T) {
	t.Parallel()
	sockets, err := os.MkdirTemp("", "fp-") // The path of a socket must be short.
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(sockets) })
	n := server(t, "18")
	l := &lab{t: t, node: n, db: "postgres", pooler: startPooler(t, settings{host: n.Addr(), dbname: "postgres",
		lines:    []string{fmt.Sprintf("unix_socket_dir = %q", sockets)},
		sections: fmt.Sprintf("[fleet]\nname = \"one\"\nmember = \"m1\"\npeer_id = 1\nbind = %q\n", freeAddr(t))})}
	file := sockets + "/successor.toml"
	l.pooler.rewrite(t, func(text string) string {
		must(t, os.WriteFile(file, []byte(text), 0o600))
		return text
	})
	path, err := program()
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), poll.Patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, path, "serve", "-R", file).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "-R cannot replace a member of a fleet") {
		t.Errorf("%v: %s", err, out)
	}
	mustLogin(t, l.transaction()).asks(t, "SELECT 1", "1")
}

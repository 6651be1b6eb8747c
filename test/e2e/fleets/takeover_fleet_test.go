package fleets

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// -R cannot replace a member of a fleet. It says what to do instead, and the member goes on serving.
func TestTakeoverOfAMemberSaysWhy(t *testing.T) {
	t.Parallel()
	sockets, err := os.MkdirTemp("", "fp-") // The path of a socket must be short.
	Must(t, err)
	t.Cleanup(func() { os.RemoveAll(sockets) })
	n := Server(t, "18")
	l := &Lab{T: t, Node: n, DB: "postgres", Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: "postgres",
		Lines:    []string{fmt.Sprintf("unix_socket_dir = %q", sockets)},
		Sections: fmt.Sprintf("[fleet]\nsecret_key = 'c2l4dGVlbiBieXRlcyBvaw=='\nname = \"one\"\nmember = \"m1\"\npeer_id = 1\nbind = %q\n", FreeAddr(t))})}
	file := sockets + "/successor.toml"
	l.Pooler.Edit(t, func(text string) string {
		Must(t, os.WriteFile(file, []byte(text), 0o600))
		return text
	})
	path, err := Program()
	Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), poll.Patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, path, "serve", "-R", file).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "-R cannot replace a member of a fleet") {
		t.Errorf("%v: %s", err, out)
	}
	MustLogin(t, l.Transaction()).Asks(t, "SELECT 1", "1")
}

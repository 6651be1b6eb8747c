package supervisor

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/rs/zerolog"

	"fencepost/actors/admin"
	"fencepost/internal/config"
	"fencepost/internal/wire"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// A silent peer holds its share of the forwarded cancels and no more. The log names it, and other peers get theirs.
func TestSilentPeerKeepsToItsShare(t *testing.T) {
	const peers = 16
	silent := taken(t)
	living, visits := visited(t)
	text := fmt.Appendf(nil, `
[fencepost]
listen_port = %d
unix_socket_dir = ""
admin_http = ""
peer_id = 99
cancel_ack_timeout = "1m"
[shards.main]
hosts = [{ addr = "127.0.0.1:1", role = "any" }]
[databases.app]
shard = "main"
[users.ops]
password = "o"
[peers.1]
addr = %q
`, free(t), silent.Addr())
	for id := 2; id <= peers; id++ {
		text = fmt.Appendf(text, "[peers.%d]\naddr = %q\n", id, living)
	}
	var log logged
	s := try.Get(Start(try.Get(config.Parse("fencepost.toml", text)), "test", zerolog.New(&log)))
	defer func() { silent.Close(); s.Shutdown(admin.ShutdownImmediate); _ = s.Wait() }()
	var ended atomic.Int32
	key := wire.CancelKey{Secret: make([]byte, 4)}
	for range maxCancelling/peers + 3 {
		s.forwardCancel(1, key, func() { ended.Add(1) })
	}
	if ended.Load() != 3 {
		t.Fatalf("%d requests were dropped, want 3", ended.Load())
	}
	await(t, &log, "cancel requests are dropped")
	s.forwardCancel(2, key, func() {})
	poll.Await(t, "the living peer gets its request", func() bool { return visits.Load() > 0 })
}

// Command control is Fencepost with one of its machines replaced by one that is wrong on purpose: the control arm of a
// test, which has to fail where Fencepost passes. It is never installed.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/rs/zerolog"

	"fencepost/actors/admin"
	"fencepost/actors/backend"
	"fencepost/internal/config"
	"fencepost/soak/rig/try"
	"fencepost/supervisor"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "control:", err)
		os.Exit(1)
	}
}

func run() (err error) {
	defer try.Catch(&err)
	path := flag.String("c", "", "settings file")
	without := flag.String("without", "", "what to leave out: leases, election or wal-position")
	flag.Parse()
	cfg := try.Get(config.Load(*path))
	var parts supervisor.Parts
	switch *without {
	case "leases":
		parts.Leases = newNoLeases
	case "election":
		parts.Shard, parts.Dialer = newLooks, trusting{}
	case "wal-position":
		parts.Judge = believeStatus
	default:
		return fmt.Errorf("-without %s: only leases, election and wal-position can be left out", *without)
	}
	f := try.Get(supervisor.StartWith(cfg, "control without "+*without, zerolog.New(os.Stderr).With().Timestamp().Logger(), parts))
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGTERM, syscall.SIGINT)
	go func() {
		<-end
		f.Shutdown(admin.ShutdownImmediate)
	}()
	return f.Wait()
}

// trusting forgets what a server says of itself at the login, by which even fence = "off" would keep writes from a standby.
type trusting struct{ backend.ServerDialer }

func (d trusting) Dial(ctx context.Context, t backend.Target) (*backend.Login, error) {
	l, err := d.ServerDialer.Dial(ctx, t)
	if err == nil {
		l.Proof = nil
	}
	return l, err
}

package shard_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/internal/role"
	"fencepost/soak/rig/poll"
	"fencepost/test/kit/actortest"
)

// A shard whose state file hangs elects a primary without it. When the file is read at last, it still keeps writes from a wrong server.
func TestShardStateFileIsReadLate(t *testing.T) {
	for name, c := range map[string]struct {
		file    string
		forgets bool
		floor   role.Floor
		elected string
	}{
		"an earlier timeline": {`{"system_identifier":"7700","generation":3,"timeline":1}`, false, role.Floor{SystemID: 7700, Generation: 3, Timeline: 2}, hostA},
		"a later timeline":    {`{"system_identifier":"7700","generation":3,"timeline":9}`, false, role.Floor{SystemID: 7700, Generation: 3, Timeline: 9}, ""},
		"another cluster":     {`{"system_identifier":"99","timeline":1}`, false, role.Floor{SystemID: 99, Timeline: 1}, ""},
		"after FORGET":        {`{"system_identifier":"7700","generation":3,"timeline":9}`, true, role.Floor{SystemID: 7700, Generation: 3, Timeline: 2}, hostA},
	} {
		t.Run(name, func(t *testing.T) {
			s := settings(hostA)
			dir, err := os.MkdirTemp("", "state")
			do(t, err)
			defer os.RemoveAll(dir) // t.TempDir would fail the test for a write that outlives the actor.
			s.StateFile = filepath.Join(dir, "state.json")
			// The companion marks the pipe as a state file, which may be replaced.
			do(t, os.WriteFile(s.StateFile+".record", []byte("{}"), 0o600))
			do(t, syscall.Mkfifo(s.StateFile, 0o600)) // to open it takes until somebody writes
			system := actortest.NewSystem()
			defer system.Shutdown()
			sh, log := shard.NewShard("main"), &logBook{}
			pid := system.Root.Spawn(shard.ActorProps(shard.ActorConfig{Shard: sh, Settings: s, Log: zerolog.New(log),
				Monitor: func(monitor.Config) *actor.Props { return actor.PropsFromFunc(func(actor.Context) {}) }}))
			probed := func() shard.Row {
				reply := make(chan shard.Row, 1)
				system.Root.Send(pid, &monitor.Observed{Observation: primary(hostA, 2)})
				system.Root.Send(pid, &shard.DescribeShard{Reply: reply})
				return <-reply
			}
			hasPrimary := func() bool { return probed().View.Elected == hostA }
			isUntouched := func() bool {
				info, err := os.Stat(s.StateFile)
				return err == nil && !info.Mode().IsRegular()
			}

			system.Root.Send(pid, shard.StateOverdue())
			if c.forgets {
				system.Root.Send(pid, &shard.Forget{})
			}
			poll.Await(t, "a primary without the file", hasPrimary)
			if !poll.Stays(50*time.Millisecond, isUntouched) {
				t.Fatal("the file was replaced before it was read")
			}

			do(t, os.WriteFile(s.StateFile, []byte(c.file), 0o600))
			poll.Await(t, "the file is read", func() bool { return len(log.with("shard: state file read")) > 0 })
			poll.Await(t, "the floor "+c.floor.String(), func() bool {
				r := probed()
				return r.Floor == c.floor && r.View.Elected == c.elected
			})
			if c.elected != "" {
				poll.Await(t, "the file is written again", func() bool { return !isUntouched() })
			}
			do(t, system.Root.StopFuture(pid).Wait())
		})
	}
}

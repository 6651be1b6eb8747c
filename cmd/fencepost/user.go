package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"syscall"

	"fencepost/internal/config"
	"fencepost/internal/textfile"
)

// loadAndBecome reads the settings and the files that they name as the user who started the process, and then changes to theirs. What
// only the first user can read stays available.
func loadAndBecome(o options) (*config.Config, error) {
	textfile.StartKeeping()
	defer textfile.StopKeeping()
	cfg, err := o.load()
	if err != nil {
		return nil, err
	}
	name := cmp.Or(o.user, cfg.Fencepost.User)
	if name == "" || o.startsBackground() { // The process in the background must begin as root too.
		return cfg, nil
	}
	readSourceFiles(cfg)
	return cfg, become(name)
}

// readSourceFiles reads the files of cluster managers' URLs, which loading the settings does not.
func readSourceFiles(cfg *config.Config) {
	for _, shard := range cfg.Shards {
		for _, s := range shard.Sources {
			for _, path := range []string{s.CAFile, s.CertFile, s.KeyFile, s.Kubeconfig} {
				_, _ = textfile.Read(path) // The source reports a file that it needs and cannot have.
			}
		}
	}
}

// become makes the process that of another user, for good. Only root can.
func become(name string) error {
	u, err := user.Lookup(name)
	if err != nil {
		return fmt.Errorf("user: %w", err)
	}
	uid, err := strconv.Atoi(u.Uid)
	if err != nil || uid == os.Getuid() {
		return err
	}
	gid, err := strconv.Atoi(u.Gid)
	if err != nil {
		return fmt.Errorf("user %s: %w", name, err)
	}
	if err := errors.Join(syscall.Setgroups([]int{gid}), syscall.Setgid(gid), syscall.Setuid(uid)); err != nil {
		return fmt.Errorf("run as user %s: %w; start as root, or as that user", name, err)
	}
	return nil
}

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

// loadConfigAndSwitchUser reads the settings, and the files that they name, as the user who started the process. It then switches to the
// configured user, unless this process only starts another in the background. The files are cached, so those that only the first user can
// read stay available.
func loadConfigAndSwitchUser(o options) (*config.Config, error) {
	textfile.StartCachingAsRoot()
	defer textfile.StopCachingAsRoot()
	cfg, err := o.load()
	if err != nil {
		return nil, err
	}
	name := cmp.Or(o.user, cfg.Fencepost.User)
	if name == "" || o.startsBackground() { // The process in the background must begin as root too.
		return cfg, nil
	}
	preloadClusterManagerFiles(cfg)
	return cfg, switchToUser(name)
}

// preloadClusterManagerFiles caches the TLS files and kubeconfigs of the shards' sources, which loading the settings does not read.
func preloadClusterManagerFiles(cfg *config.Config) {
	for _, shard := range cfg.Shards {
		for _, s := range shard.Sources {
			for _, path := range []string{s.CAFile, s.CertFile, s.KeyFile, s.Kubeconfig} {
				_, _ = textfile.Read(path) // The source itself reports a file that it needs and cannot read.
			}
		}
	}
}

// switchToUser permanently changes the process's user and group to those of the named user. Only root may change to another user.
func switchToUser(name string) error {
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

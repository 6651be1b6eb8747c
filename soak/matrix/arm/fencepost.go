package arm

import (
	"context"
	"maps"
	"path/filepath"
	"strings"
	"syscall"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
)

// admin is the console's user.
const admin = "operator"

func (r *Running) startFencepost(ctx context.Context, s *Setup) error {
	return r.launchFencepost(ctx, s, s.Programs.Fencepost, product.Section{"shard": "main"})
}

// startControl: no fence, for a fence alone would find the wrong server out.
func (r *Running) startControl(ctx context.Context, s *Setup) error {
	return r.launchFencepost(ctx, s, s.Programs.Control, product.Section{"shard": "main", "fence": "off"}, "-without", "election", "-c")
}

// launchFencepost starts either, with the file that init writes. Only the addresses, the logins, the pool and the log are the matrix's own.
func (r *Running) launchFencepost(ctx context.Context, s *Setup, binary string, database product.Section, args ...string) error {
	dir, err := program.Folder(s.Dir, r.Name, nil)
	if err != nil {
		return err
	}
	var hosts []string
	for _, h := range s.Hosts {
		hosts = append(hosts, h.Addr)
	}
	settings, err := product.Init(ctx, s.Programs.Fencepost, filepath.Join(dir, "first.toml"),
		"--hosts", strings.Join(hosts, ","), "--user", s.User, "--password", "unused", "--admin", admin)
	if err != nil {
		return err
	}
	delete(settings["fencepost"], "listen_port")
	delete(settings["fencepost"], "admin_http")
	delete(settings, "users")
	maps.Copy(settings["fencepost"], product.Section{"auth_type": "trust", "pool_mode": s.Mode, "default_pool_size": s.Pool,
		"log_connections": false, "log_disconnections": false})
	settings["shards"]["main"].(product.Section)["failover_warm"] = s.Warm
	settings["databases"] = product.Section{s.Database: database}
	query := s.Security.apply(settings)
	f, err := product.Start(ctx, product.Config{Name: r.Name, Program: binary, Args: args, Dir: dir, Settings: settings})
	if err != nil {
		return err
	}
	r.runsFencepost(f, s, syscall.SIGINT)
	return r.connectTo(s, query, f.Addr)
}

// runsFencepost notes the arm's process, and begins to watch its console.
func (r *Running) runsFencepost(f *product.Fencepost, s *Setup, quit syscall.Signal) {
	r.runs(f.Process(), quit)
	r.Version = program.Version(s.Programs.Fencepost, "version")
	r.fencepost = f
	r.watch(f.OpenConsole())
}

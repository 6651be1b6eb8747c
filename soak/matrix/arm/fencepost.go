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

// launchFencepost starts either, with the file that init writes.
func (r *Running) launchFencepost(ctx context.Context, s *Setup, binary string, database product.Section, args ...string) error {
	dir, err := program.Folder(s.Dir, r.Name, nil)
	if err != nil {
		return err
	}
	settings, err := product.Init(ctx, s.Programs.Fencepost, filepath.Join(dir, "first.toml"),
		"--hosts", strings.Join(s.addresses(), ","), "--user", s.User, "--password", "unused", "--admin", admin)
	if err != nil {
		return err
	}
	delete(settings["fencepost"], "listen_port")
	delete(settings["fencepost"], "admin_http")
	delete(settings, "users")
	settings["databases"] = product.Section{s.Database: database}
	return r.launch(ctx, s, product.Config{Program: binary, Args: args, Dir: dir, Settings: settings})
}

// startSmallest starts Fencepost with a file that has only the hosts, a database and the users.
func (r *Running) startSmallest(ctx context.Context, s *Setup) error {
	dir, err := program.Folder(s.Dir, r.Name, nil)
	if err != nil {
		return err
	}
	return r.launch(ctx, s, product.Config{Program: s.Programs.Fencepost, Dir: dir, Settings: product.Settings{
		"fencepost": {"admin_users": []string{admin}},
		"shards":    {"main": product.Section{"hosts": s.addresses()}},
		"databases": {s.Database: product.Section{"shard": "main"}},
		"users":     {s.User: product.Section{"password": "unused"}},
	}})
}

// launch starts a Fencepost on a TOML file. Only the addresses, the logins, the pool and the log are the matrix's own.
func (r *Running) launch(ctx context.Context, s *Setup, c product.Config) error {
	c.Name = r.Name
	maps.Copy(c.Settings["fencepost"], product.Section{"auth_type": "trust", "pool_mode": s.Mode, "default_pool_size": s.Pool,
		"log_connections": false, "log_disconnections": false})
	c.Settings["shards"]["main"].(product.Section)["failover_warm"] = s.Warm
	query := s.Security.apply(c.Settings)
	f, err := product.Start(ctx, c)
	if err != nil {
		return err
	}
	r.runsFencepost(f, s, syscall.SIGINT)
	return r.connectTo(s, query, f.Addr)
}

func (s *Setup) addresses() (hosts []string) {
	for _, h := range s.Hosts {
		hosts = append(hosts, h.Addr)
	}
	return hosts
}

// runsFencepost notes the arm's process, and begins to watch its console.
func (r *Running) runsFencepost(f *product.Fencepost, s *Setup, quit syscall.Signal) {
	r.runs(f.Process(), quit)
	r.Version = program.Version(s.Programs.Fencepost, "version")
	r.fencepost = f
	r.watch(f.OpenConsole())
}

package arm

import (
	"context"
	"maps"
	"syscall"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
)

// admin is the console's user.
const admin = "operator"

func (r *Running) startFencepost(ctx context.Context, s *Setup) error {
	shard := product.Section{"on_promotion": "hold"} // as fencepost init writes it
	return r.launchFencepost(ctx, s, s.Programs.Fencepost, shard, product.Section{"shard": "main"})
}

// startControl: no fence, for a fence alone would find the wrong server out.
func (r *Running) startControl(ctx context.Context, s *Setup) error {
	return r.launchFencepost(ctx, s, s.Programs.Control, product.Section{}, product.Section{"shard": "main", "fence": "off"}, "-without", "election", "-c")
}

// launchFencepost starts either. What is not in its settings has its default.
func (r *Running) launchFencepost(ctx context.Context, s *Setup, binary string, shard, database product.Section, args ...string) error {
	dir, err := program.Folder(s.Dir, r.Name, nil)
	if err != nil {
		return err
	}
	var hosts []string
	for _, h := range s.Hosts {
		hosts = append(hosts, h.Addr)
	}
	maps.Copy(shard, product.Section{"hosts": hosts, "monitor_user": s.User, "failover_warm": s.Warm})
	settings := product.Settings{
		"fencepost": {"auth_type": "trust", "admin_users": []string{admin}, "pool_mode": s.Mode, "default_pool_size": s.Pool,
			"log_connections": false, "log_disconnections": false},
		"shards":    {"main": shard},
		"databases": {s.Database: database},
	}
	query := s.Security.apply(settings)
	f, err := product.Start(ctx, product.Config{Name: r.Name, Program: binary, Args: args, Dir: dir, Settings: settings})
	if err != nil {
		return err
	}
	r.runs(f.Process(), syscall.SIGINT)
	r.Version = program.Version(s.Programs.Fencepost, "version")
	r.fencepost = f
	r.watch(f.OpenConsole())
	return r.connectTo(s, query, f.Addr)
}

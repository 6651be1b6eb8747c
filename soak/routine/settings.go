package routine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

const (
	adminUser     = "ops"
	adminPassword = "console-password"
	// grace is the drain_grace that docs/fleet.md gives for a load balancer.
	grace = 5 * time.Second
	// portSharer is the index of the only member with so_reuseport. That setting changes how a process stops, so the others do without.
	portSharer = fleetSize - 1
)

// runInit returns the settings of each member: what init writes (docs/first-fleet.md), with the operator's edits.
func (l *lab) runInit(ctx context.Context) (all []product.Settings) {
	var binds []string
	for range fleetSize {
		binds = append(binds, l.reserveAddr())
	}
	certificate := l.issueCertificate()
	try.To(program.Run(exec.CommandContext(ctx, l.present, "init", filepath.Join(l.dir, "init.toml"),
		"--hosts", strings.Join(l.hosts(), ","), "--fleet", strings.Join(binds, ","),
		"--user", appUser, "--password", l.password, "--admin", adminUser, "--admin-password", adminPassword,
		"--tls-cert", certificate.Cert, "--tls-key", certificate.Key)))
	for i := range fleetSize {
		text := try.Get(os.ReadFile(filepath.Join(l.dir, fmt.Sprintf("init-%d.toml", i+1))))
		settings := product.Settings{}
		try.To(settings.Add(string(text)))
		all = append(all, settings)
	}
	l.linger = cmp.Or(l.options.Linger, duration(all[0], "drain_linger"))
	for _, settings := range all {
		maps.Copy(settings["fencepost"], product.Section{
			"proxy_protocol_networks": []string{balancerSource},
			"drain_grace":             grace.String(),
			"drain_linger":            l.linger.String(),
			// These keep the run apart from everything else on this machine.
			"listen_port":     l.reservePort(),
			"admin_http":      l.reserveAddr(),
			"unix_socket_dir": l.dir,
		})
	}
	if slices.Contains(l.options.Steps, "takeover") {
		all[portSharer]["fencepost"]["so_reuseport"] = true
	}
	return all
}

// duration returns a setting of [fencepost], or 0 if it is not set.
func duration(settings product.Settings, key string) time.Duration {
	text, _ := settings["fencepost"][key].(string)
	return try.Get(time.ParseDuration(cmp.Or(text, "0s")))
}

// lifetime is for the pools whose one line limits the age of a connection. docs/fleet.md gives 120 s for a linger of 150 s.
func (l *lab) lifetime() time.Duration {
	return max(l.linger*4/5, time.Second).Truncate(time.Second)
}

// knownTo returns the settings without the keys of [fencepost] that an older program would refuse.
func knownTo(binary string, settings product.Settings) product.Settings {
	example := string(try.Get(exec.Command(binary, "example").Output()))
	known := maps.Clone(settings)
	known["fencepost"] = maps.Clone(settings["fencepost"])
	maps.DeleteFunc(known["fencepost"], func(key string, _ any) bool { return !strings.Contains(example, key+" =") })
	return known
}

// reload makes one change in every member's file, and applies it.
func (l *lab) reload(ctx context.Context, change product.Settings) {
	for _, m := range l.members {
		try.To(m.settings.Add(change.Text()))
		try.To(m.Rewrite(knownTo(m.binary, m.settings).Text()))
	}
	try.Get(l.members[0].console(ctx, "RELOAD FLEET"))
}

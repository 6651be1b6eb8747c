package routine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

const (
	adminUser     = "ops"
	adminPassword = "console-password"
	// grace is the drain_grace that docs/fleet.md gives for a load balancer.
	grace = 5 * time.Second
)

func (l *lab) settingsFile() string { return filepath.Join(l.dir, "fencepost.toml") }

// runInit has init write the one file of all members (docs/first-fleet.md), and makes the operator's edits.
func (l *lab) runInit(ctx context.Context) {
	var binds []string
	for _, m := range l.machines {
		binds = append(binds, m.bind)
	}
	certificate := l.issueCertificate()
	l.settings = try.Get(product.Init(ctx, l.present, l.settingsFile(),
		"--hosts", strings.Join(l.hosts(), ","), "--join", strings.Join(binds, ","), "--fleet-size", fmt.Sprint(fleetSize),
		"--user", appUser, "--password", l.password, "--admin", adminUser, "--admin-password", adminPassword,
		"--tls-cert", certificate.Cert, "--tls-key", certificate.Key))
	l.linger = cmp.Or(l.options.Linger, duration(l.settings, "drain_linger"))
	l.edit(product.Settings{"fencepost": {
		"proxy_protocol_networks": []string{balancerSource},
		"drain_grace":             grace.String(),
		"drain_linger":            l.linger.String(),
		"unix_socket_dir":         "env:MEMBER_SOCKETS",
		"listen_addr":             "env:MEMBER_HOST",
	}})
	if l.options.Limit > 0 {
		l.edit(product.Settings{"fleet": {"fleet_max_server_connections": l.options.Limit}})
	}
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

// settingsOf returns a copy of the settings with a member's values in place of the variables.
func (l *lab) settingsOf(m *member) product.Settings {
	text := l.settings.Text()
	for name, value := range m.variables {
		text = strings.ReplaceAll(text, `"env:`+name+`"`, fmt.Sprintf("%#v", value))
	}
	settings := product.Settings{}
	try.To(settings.Add(text))
	return settings
}

// removeUnknown removes the keys of [fencepost] and [fleet] that an older program would refuse.
func removeUnknown(binary string, settings product.Settings) {
	example := string(try.Get(exec.Command(binary, "example").Output()))
	isUnknown := func(key string, _ any) bool { return !strings.Contains(example, key+" =") }
	maps.DeleteFunc(settings["fencepost"], isUnknown)
	maps.DeleteFunc(settings["fleet"], isUnknown)
}

// edit makes one change in the file.
func (l *lab) edit(change product.Settings) {
	try.To(l.settings.Add(change.Text()))
	try.To(os.WriteFile(l.settingsFile(), []byte(l.settings.Text()), 0o600))
}

// reload makes one change in the file, and applies it.
func (l *lab) reload(ctx context.Context, change product.Settings) {
	l.edit(change)
	try.Get(l.members[0].console(ctx, "RELOAD FLEET"))
}

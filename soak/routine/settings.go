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
	l.settings = l.firstSettings(ctx, l.settingsFile(), "--join", strings.Join(binds, ","), "--fleet-size", fmt.Sprint(fleetSize))
	l.linger = cmp.Or(l.options.Linger, duration(l.settings, "drain_linger"))
	l.drainTimeout = duration(l.settings, "drain_timeout")
	l.edit(product.Settings{"fencepost": {
		"drain_grace":     grace.String(),
		"drain_linger":    l.linger.String(),
		"listen_addr":     "env:MEMBER_HOST",
		"unix_socket_dir": "env:MEMBER_SOCKETS",
	}})
	l.edit(product.Settings{"fleet": {"fleet_max_server_connections": l.options.Limit}}) // 0 removes the limit that init writes.
}

// loneSettings are those that init writes for a process without a fleet.
func (l *lab) loneSettings(ctx context.Context, name string, on machine) product.Settings {
	settings := l.firstSettings(ctx, filepath.Join(l.dir, name+".toml"), "--listen", on.host, "--port", fmt.Sprint(on.port))
	settings["fencepost"]["admin_http"] = on.httpAddr()
	settings["fencepost"]["unix_socket_dir"] = on.socketDir
	settings["fencepost"]["max_server_connections"] = l.options.Limit
	return settings
}

// firstSettings has init write a file. It returns those settings with the edits that every process of this run needs.
func (l *lab) firstSettings(ctx context.Context, file string, flags ...string) product.Settings {
	certificate := l.issueCertificate()
	flags = append(flags, "--hosts", strings.Join(l.hosts(), ","), "--tls-cert", certificate.Cert, "--tls-key", certificate.Key,
		"--user", appUser, "--password", l.password, "--admin", adminUser, "--admin-password", adminPassword)
	settings := try.Get(product.Init(ctx, l.present, file, flags...))
	settings["fencepost"]["proxy_protocol_networks"] = []string{balancerSource}
	if l.options.DrainTimeout > 0 {
		settings["fencepost"]["drain_timeout"] = l.options.DrainTimeout.String()
	}
	settings["databases"][sessionDatabase] = product.Section{
		"shard":                         "main",
		"dbname":                        mainDatabase,
		"pool_mode":                     "session",
		"failover_replay_session_state": true, // Otherwise SWITCHOVER would wait for these sessions.
	}
	return settings
}

// duration returns a setting of [fencepost], or 0 if it is not set.
func duration(settings product.Settings, key string) time.Duration {
	text, _ := settings["fencepost"][key].(string)
	return try.Get(time.ParseDuration(cmp.Or(text, "0s")))
}

// lifetime is for the pools whose one line limits the age of a connection. docs/applications.md gives 120 s for a linger of 150 s.
func (l *lab) lifetime() time.Duration {
	return max(l.linger*4/5, time.Second).Truncate(time.Second)
}

// settingsOf returns a copy of the settings with a member's values in place of the variables.
func (l *lab) settingsOf(m *member) product.Settings {
	text := l.settings.Text()
	if m.isLone() {
		text = m.loneSettings.Text()
	}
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

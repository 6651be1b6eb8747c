// Package pgbouncer makes Fencepost's settings of a pgbouncer.ini.
package pgbouncer

import (
	"fmt"
	"net"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"fencepost/internal/config"
	"fencepost/internal/textfile"
)

// Load reads a pgbouncer.ini as settings. What Fencepost does not have is a warning; problems are named by the ini's own lines.
func Load(path string) (*config.Config, error) { return load(path, true) }

func load(path string, mayBeEmpty bool) (*config.Config, error) {
	t, err := translate(path, options{mayBeEmpty: mayBeEmpty})
	if err != nil {
		return nil, err
	}
	return t.Parse(path)
}

// LoadForConsole is config.LoadForConsole for a pgbouncer.ini.
func LoadForConsole(path string) (*config.Config, bool) {
	t, err := translate(path, options{isForConsole: true})
	if err != nil {
		return nil, false
	}
	return t.ParseForConsole(path)
}

// Import returns the settings that do what a pgbouncer.ini does, with PgBouncer's defaults where Fencepost's are others, and a
// note for each setting that Fencepost does not have; those are comments in the text. An error is one of reading the files.
func Import(path string) (*config.Translation, error) {
	return translate(path, options{mayBeEmpty: true, isSaved: true})
}

// options are what differs between an import, a start and a reload.
type options struct {
	// mayBeEmpty accepts a [pgbouncer] without keys. A reload refuses one that has lost them all: an editor may be writing it.
	mayBeEmpty bool
	// isSaved says that the result may be used in another working directory, so logfile and pidfile must be absolute. A process that
	// runs from the ini leaves them relative, because its user may have no access to the directories above.
	isSaved bool
	// isForConsole skips the mistakes that do not hide where the process listens.
	isForConsole bool
}

func translate(path string, o options) (*config.Translation, error) {
	entries, strays, err := readINI(path, o)
	if err != nil {
		return nil, blameFormat(path, err)
	}
	if o.isForConsole {
		entries = slices.DeleteFunc(entries, func(e entry) bool { return e.section != "pgbouncer" && !config.MentionsAddress(e.key) })
	}
	empty := !slices.ContainsFunc(entries, func(e entry) bool { return e.section == "pgbouncer" })
	if empty {
		if text, err := textfile.Read(path); err != nil || !o.mayBeEmpty || !slices.Contains(strings.Fields(string(text)), "[pgbouncer]") {
			return nil, blameFormat(path, fmt.Errorf("%s: the section [pgbouncer] is missing or empty", path))
		}
	}
	im := importer{options: o, socketDir: "/tmp", dir: filepath.Dir(path), file: filepath.Base(path), at: filepath.Base(path)}
	im.made.Load = func(path string) (*config.Config, error) { return load(path, empty) }
	im.made.HasBareShardKeys = true
	for _, e := range entries {
		if e.section == "pgbouncer" {
			im.general = append(im.general, e)
		}
		if e.section == "pgbouncer" && e.key == "unix_socket_dir" && e.value != "" {
			im.socketDir = e.value
		}
		if e.section == "pgbouncer" && e.key == "peer_id" {
			im.peerID = e.value
		}
	}
	for _, at := range strays {
		im.note(entry{at: at}, textfile.StrayRule)
	}
	im.line("# Converted from %s. Check it with: fencepost check -c FILE", path)
	for _, write := range []func([]entry) error{im.process, im.databases, im.users, im.peers} {
		im.at = im.file
		if err := write(entries); err != nil {
			return nil, err
		}
	}
	im.outside(entries)
	if len(im.refusals) > 0 && !o.isForConsole {
		return nil, &config.Problems{Path: path, List: im.refusals}
	}
	im.made.Text = im.out.String()
	return &im.made, nil
}

type importer struct {
	options
	made      config.Translation
	out       strings.Builder
	file, at  string // the file, and the line of it that is being written anew
	dir       string // of the file
	socketDir string
	peerID    string
	general   []entry // the section [pgbouncer]
	shards    []*shard
	lines     []lineHosts      // the section [databases]
	refusals  []config.Problem // the mistakes that stop a start
}

func (im *importer) line(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	im.out.WriteString(text + "\n")
	for range strings.Count(text, "\n") + 1 {
		im.made.At = append(im.made.At, im.at)
	}
}

func (im *importer) note(e entry, what string) {
	im.made.Notes = append(im.made.Notes, config.Problem{At: e.at, Key: e.key, Rule: what})
}

// defaults are PgBouncer's where Fencepost has others.
var defaults = []struct{ key, value string }{
	{"listen_addr", `""`}, {"listen_backlog", "128"}, {"pool_mode", `"session"`}, {"max_client_conn", "100"},
	{"ignore_startup_parameters", "[]"}, {"auth_type", `"md5"`}, {"sigterm", `"wait_for_clients"`}, {"admin_http", `""`}, {"query_wait_notify", `"5s"`},
	{"like_pgbouncer", "true"}, {"trust_listed_only", "true"}, {"log_format", `"pgbouncer"`}, {"log_wait", "true"}, {"log_stats", "true"}, {"syslog_ident", `"pgbouncer"`},
	{"server_check_query", `"<empty>"`}, {"tcp_defer_accept", "true"}, {"cancel_ack_timeout", `"10s"`}, {"auth_file_old_passwords", "false"},
}

// renamed are settings with another name here.
var renamed = map[string]string{"cancel_wait_timeout": "cancel_ack_timeout", "reserve_pool": "reserve_pool_size"}

func (im *importer) process(entries []entry) error {
	im.line("\n[fencepost]")
	written := map[string]bool{}
	for _, e := range entries {
		if e.section != "pgbouncer" {
			continue
		}
		im.at = e.at
		if im.unknown(e) || isShardKey(e.key) {
			continue
		}
		if e.key == "verbose" {
			if e.value != "0" {
				im.line(`log_level = "debug"`)
			}
			continue
		}
		if first, _, _ := strings.Cut(e.value, ":"); strings.HasSuffix(e.key, "_tls_ciphers") && slices.Contains([]string{"HIGH", "DEFAULT", "ALL"}, first) {
			im.note(e, "Go's default ciphers replace OpenSSL's groups; list individual ciphers to restrict them")
			e.value = "default"
		}
		e = respelled(im.noteComment(e))
		if im.isSaved && (e.key == "logfile" || e.key == "pidfile") {
			e.value = absolute(e.value)
		}
		im.setting(e, reflect.TypeFor[config.Fencepost]())
		written[e.key] = true
	}
	im.at = im.file
	im.line("# PgBouncer's defaults, where Fencepost's differ:")
	for _, d := range defaults {
		if !written[d.key] {
			im.line("%s = %s", d.key, d.value)
		}
	}
	return nil
}

// databases writes a section for each entry of [databases], and the shards of those that follow the primary.
func (im *importer) databases(entries []entry) error {
	for _, e := range entries {
		if e.section != "databases" {
			continue
		}
		im.at = e.at
		all, err := pairs(e)
		if err != nil {
			return err
		}
		im.line("\n[databases.%s]", quote(e.key))
		host, port := im.socketDir, "5432"
		var rest []entry
		for _, p := range all {
			switch {
			case im.unknown(p):
			case p.key == "host" && strings.Trim(p.value, ", \t") == "":
				im.note(p, "is empty: the server is the one at the Unix socket in "+im.socketDir)
			case p.value == "": // as if it were not there
			case p.key == "host":
				if err := urlError(p.at, p.value); err != nil {
					return err
				}
				host = im.noteComment(p).value
			case p.key == "port":
				port = p.value
			case p.key == "password" && !slices.ContainsFunc(all, func(o entry) bool { return o.key == "user" }):
				im.note(p, "has no effect without user")
			case p.key == "password" && (strings.HasPrefix(p.value, "file:") || strings.HasPrefix(p.value, "env:")):
				im.note(p, "names a file or a variable here; a password that begins like this belongs in auth_file")
				rest = append(rest, p)
			case isShardKey(p.key):
				rest = append(rest, im.noteComment(p))
			case inherits(p):
			default:
				rest = append(rest, respelled(im.noteComment(p)))
			}
		}
		hosts, ports := strings.Split(host, ","), strings.Split(port, ",")
		addrs := im.addresses(e, hosts, ports)
		line := lineHosts{entry: e, servers: canonicalServers(addrs)}
		if followsPrimary(rest, len(addrs)) {
			im.checkPorts(e, hosts, ports)
			line.shard = im.shardOf(e, addrs)
			rest = im.follow(line.shard, rest)
		} else {
			im.uncheckedHosts(quoteAll(addrs))
		}
		im.lines = append(im.lines, line)
		for _, p := range rest {
			if isShardKey(p.key) {
				im.note(p, needsShardRule)
				continue
			}
			im.setting(p, reflect.TypeFor[config.Database]())
		}
	}
	im.writeShards()
	im.adviseOnOverlaps()
	return nil
}

// addresses returns the distinct hosts of a line as host:port.
func (im *importer) addresses(e entry, hosts, ports []string) (addrs []string) {
	if slices.ContainsFunc(hosts, hasPort) {
		const rule = "must not contain a port; write it in port, as in host=pg1,pg2 port=5432, or port=5432,5433 if the hosts' ports differ"
		im.refusals = append(im.refusals, config.Problem{At: e.at, Key: "host", Rule: rule})
	}
	for i, h := range hosts {
		if h = strings.TrimSpace(h); h == "" {
			im.note(e, "has an empty name in its list of hosts, which is left out")
			continue
		}
		if strings.Contains(h, ":") {
			h = "[" + h + "]"
		}
		if addr := h + ":" + strings.TrimSpace(ports[min(i, len(ports)-1)]); !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// hasPort reports whether a name in host is written as host:port. The name of a directory may contain a colon.
func hasPort(host string) bool {
	name, _, err := net.SplitHostPort(strings.TrimSpace(host))
	return err == nil && !strings.HasPrefix(name, "/")
}

// uncheckedHosts writes hosts with the role any, since PgBouncer does not check a server's role. addrs are in quotes.
func (im *importer) uncheckedHosts(addrs []string) {
	if len(addrs) > 1 {
		im.line("# These hosts take turns. If they are a primary and its standbys, let Fencepost follow the primary (docs/failover.md):")
		im.line("# hosts = [%s]", strings.Join(addrs, ", "))
	}
	im.hostsWithRole(addrs, config.RoleAny)
}

// hostsWithRole writes the setting hosts. addrs are in quotes.
func (im *importer) hostsWithRole(addrs []string, role config.Role) {
	var tables []string
	for _, addr := range addrs {
		tables = append(tables, fmt.Sprintf("{ addr = %s, role = %q }", addr, role))
	}
	im.line("hosts = [%s]", strings.Join(tables, ", "))
}

// users writes a section for everybody in [users]; those of auth_file are read from there.
func (im *importer) users(entries []entry) error {
	for _, e := range entries {
		if e.section != "users" {
			continue
		}
		im.at = e.at
		all, err := pairs(e)
		if err != nil {
			return err
		}
		im.line("\n[users.%s]", quote(e.key))
		for _, p := range all {
			if !im.unknown(p) && !inherits(p) {
				im.setting(respelled(im.noteComment(p)), reflect.TypeFor[config.User]())
			}
		}
	}
	return nil
}

func (im *importer) peers(entries []entry) error {
	for _, e := range entries {
		if e.section != "peers" || e.key == im.peerID { // all peers may share one list
			continue
		}
		im.at = e.at
		all, err := pairs(e)
		if err != nil {
			return err
		}
		host, port := "", "6432"
		for _, p := range all {
			switch p.key {
			case "host":
				host = p.value
			case "port":
				port = p.value
			case "pool_size":
				im.note(p, "has no effect: each cancel for a peer has a connection of its own")
			default:
				im.unknown(p)
			}
		}
		im.line("\n[peers.%s]\naddr = %s", quote(e.key), quote(net.JoinHostPort(host, port)))
	}
	return nil
}

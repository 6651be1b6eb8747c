// Package pgbouncer translates a pgbouncer.ini into Fencepost's settings.
package pgbouncer

import (
	"fmt"
	"net"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"fencepost/internal/config"
)

// Load reads a pgbouncer.ini as Fencepost's settings. A setting that Fencepost does not have causes a warning, but an unknown key that
// looks like target_session_attrs, or like a TLS or authentication key, is an error. Problems refer to the lines of the ini file, not of
// its translation.
func Load(path string) (*config.Config, error) { return load(path, true) }

func load(path string, mayBeEmpty bool) (*config.Config, error) {
	t, err := translate(path, importOptions{mayBeEmpty: mayBeEmpty})
	if err != nil {
		return nil, err
	}
	return t.Parse(path)
}

// LoadForConsole is config.LoadForConsole for a pgbouncer.ini. It reads the valid parts of a file that Load rejects, only to find the
// running process and to log in to its console.
func LoadForConsole(path string) (*config.Config, bool) {
	t, err := translate(path, importOptions{isForConsole: true})
	if err != nil {
		return nil, false
	}
	return t.ParseForConsole(path)
}

// Import translates a pgbouncer.ini into equivalent TOML settings. It writes out PgBouncer's defaults where Fencepost's differ. Each
// setting that Fencepost does not have gets a note, and becomes a comment in the text. Import returns an error if the files cannot be read
// or have a fatal mistake.
func Import(path string) (*config.Translation, error) {
	return translate(path, importOptions{mayBeEmpty: true, needsAbsolutePaths: true})
}

// importOptions holds the differences between translating a file for an import, a start, a reload and a console command.
type importOptions struct {
	// mayBeEmpty accepts a section [pgbouncer] without keys. A reload rejects a section that has lost all its keys, because an editor may
	// be writing the file.
	mayBeEmpty bool
	// needsAbsolutePaths is set if the result may be used in another directory, so that paths such as logfile and pidfile must be absolute.
	// A process that runs directly from the ini file leaves them relative, because its user may have no access to the parent directories.
	needsAbsolutePaths bool
	// isForConsole tolerates all mistakes, except those that hide where the process listens.
	isForConsole bool
}

// notUTF8Warning is for a line that the translation changes, because TOML can hold only UTF-8.
const notUTF8Warning = "this line is not in UTF-8, so its names and passwords are not read as written: save the file as UTF-8, " +
	"and put a password in another encoding into auth_file"

func translate(path string, o importOptions) (*config.Translation, error) {
	entries, err := readINI(path, o)
	if err != nil {
		return nil, explainIfTOML(path, err)
	}
	if o.isForConsole {
		entries = slices.DeleteFunc(entries, func(e entry) bool { return e.section != "pgbouncer" && !config.MentionsListenKey(e.key) })
	}
	empty := !slices.ContainsFunc(entries, func(e entry) bool { return e.section == "pgbouncer" })
	if empty {
		if text, err := readText(path); err != nil || !o.mayBeEmpty || !slices.Contains(strings.Fields(string(text)), "[pgbouncer]") {
			return nil, explainIfTOML(path, fmt.Errorf("%s: the section [pgbouncer] is missing or empty", path))
		}
	}
	im := importer{importOptions: o, socketDir: "/tmp", dir: filepath.Dir(path), file: filepath.Base(path), sourceLine: filepath.Base(path)}
	im.translation.Load = func(path string) (*config.Config, error) { return load(path, empty) }
	im.translation.HasBareShardKeys = true
	for _, e := range entries {
		if e.section == "pgbouncer" {
			im.pgbouncerEntries = append(im.pgbouncerEntries, e)
		}
		if e.section == "pgbouncer" && e.key == "unix_socket_dir" && e.value != "" {
			im.socketDir = e.value
		}
		if e.section == "pgbouncer" && e.key == "peer_id" {
			im.peerID = e.value
		}
		if !utf8.ValidString(e.key) || !utf8.ValidString(e.value) {
			im.addWarning(entry{at: e.at}, notUTF8Warning)
		}
	}
	im.writeLine("# Converted from %s. Check it with: fencepost check -c FILE", path)
	for _, write := range []func([]entry) error{im.writeMainSection, im.writeDatabases, im.writeUsers, im.writePeers} {
		im.sourceLine = im.file
		if err := write(entries); err != nil {
			return nil, err
		}
	}
	im.reportUnknownSections(entries)
	if len(im.fatalProblems) > 0 && !o.isForConsole {
		return nil, &config.Problems{Path: path, List: im.fatalProblems}
	}
	im.translation.Text = im.out.String()
	return &im.translation, nil
}

// importer holds the state of one translation of a pgbouncer.ini into TOML.
type importer struct {
	importOptions
	translation      config.Translation
	out              strings.Builder
	file, sourceLine string // the ini file's name, and the position (file:line) being translated
	dir              string // the ini file's directory
	socketDir        string
	peerID           string
	pgbouncerEntries []entry // the section [pgbouncer]
	shards           []*shard
	databaseLines    []databaseLine   // the section [databases]
	fatalProblems    []config.Problem // the mistakes that stop a start
}

// writeLine appends a line to the TOML text, and records im.sourceLine as its origin.
func (im *importer) writeLine(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	im.out.WriteString(text + "\n")
	for range strings.Count(text, "\n") + 1 {
		im.translation.At = append(im.translation.At, im.sourceLine)
	}
}

func (im *importer) addWarning(e entry, what string) {
	im.translation.Notes = append(im.translation.Notes, config.Problem{At: e.at, Key: e.key, Rule: what})
}

// pgbouncerDefaults lists the values that make Fencepost behave as PgBouncer does by default, where Fencepost's own defaults differ. Some
// of the keys, such as like_pgbouncer, exist only in Fencepost. The values are TOML.
var pgbouncerDefaults = []struct{ key, value string }{
	{"listen_addr", `""`}, {"listen_backlog", "128"}, {"pool_mode", `"session"`}, {"max_client_conn", "100"},
	{"ignore_startup_parameters", "[]"}, {"auth_type", `"md5"`}, {"sigterm", `"wait_for_clients"`}, {"admin_http", `""`}, {"query_wait_notify", `"5s"`},
	{"like_pgbouncer", "true"}, {"trust_listed_only", "true"}, {"log_format", `"pgbouncer"`}, {"log_wait", "true"}, {"log_stats", "true"}, {"syslog_ident", `"pgbouncer"`},
	{"server_check_query", `"<empty>"`}, {"tcp_defer_accept", "true"}, {"cancel_ack_timeout", `"10s"`}, {"auth_file_old_passwords", "false"},
	{"tcp_keepidle", `"0s"`}, {"tcp_keepintvl", `"0s"`}, {"tcp_keepcnt", "0"},
}

// renamedKeys maps PgBouncer's name of a setting to Fencepost's, where the names differ.
var renamedKeys = map[string]string{"cancel_wait_timeout": "cancel_ack_timeout", "reserve_pool": "reserve_pool_size"}

func (im *importer) writeMainSection(entries []entry) error {
	im.writeLine("\n[fencepost]")
	written := map[string]bool{}
	for _, e := range entries {
		if e.section != "pgbouncer" {
			continue
		}
		im.sourceLine = e.at
		if im.reportIfUnknownKey(e) || isShardKey(e.key) {
			continue
		}
		if e.key == "verbose" {
			if e.value != "0" {
				im.writeLine(`log_level = "debug"`)
			}
			continue
		}
		if first, _, _ := strings.Cut(e.value, ":"); strings.HasSuffix(e.key, "_tls_ciphers") && slices.Contains([]string{"HIGH", "DEFAULT", "ALL"}, first) {
			im.addWarning(e, "Go's default ciphers replace OpenSSL's groups; list individual ciphers to restrict them")
			e.value = "default"
		}
		e = respelled(im.handleInlineComment(e))
		if im.needsAbsolutePaths && (e.key == "logfile" || e.key == "pidfile") {
			e.value = absolute(e.value)
		}
		im.setting(e, reflect.TypeFor[config.Fencepost]())
		written[e.key] = true
	}
	im.sourceLine = im.file
	im.writeLine("# PgBouncer's defaults, where Fencepost's differ:")
	for _, d := range pgbouncerDefaults {
		if !written[d.key] {
			im.writeLine("%s = %s", d.key, d.value)
		}
	}
	return nil
}

// writeDatabases writes a section for each line of [databases], and then the shards of the lines that follow the primary.
func (im *importer) writeDatabases(entries []entry) error {
	for _, e := range entries {
		if e.section != "databases" {
			continue
		}
		im.sourceLine = e.at
		all, err := pairs(e)
		if err != nil {
			return err
		}
		im.writeLine("\n[databases.%s]", quote(e.key))
		host, port := im.socketDir, "5432"
		var rest []entry
		for _, p := range all {
			switch {
			case im.reportIfUnknownKey(p):
			case p.key == "host" && strings.Trim(p.value, ", \t") == "":
				im.addWarning(p, "is empty: the server is the one at the Unix socket in "+im.socketDir)
			case p.value == "" && !isTargetKey(p.key): // An empty value counts as unset.
			case p.key == "host":
				if err := errorIfURL(p.at, p.value); err != nil {
					return err
				}
				host = im.handleInlineComment(p).value
			case p.key == "port":
				port = p.value
			case p.key == "password" && !slices.ContainsFunc(all, func(o entry) bool { return o.key == "user" }):
				im.addWarning(p, "has no effect without user")
			case p.key == "password" && (strings.HasPrefix(p.value, "file:") || strings.HasPrefix(p.value, "env:")):
				im.addWarning(p, "names a file or a variable here; a password that begins like this belongs in auth_file")
				rest = append(rest, p)
			case isShardKey(p.key):
				rest = append(rest, im.handleInlineComment(p))
			case inherits(p):
			default:
				rest = append(rest, respelled(im.handleInlineComment(p)))
			}
		}
		hosts, ports := strings.Split(host, ","), strings.Split(port, ",")
		addrs := im.addresses(e, hosts, ports)
		line := databaseLine{entry: e, servers: canonicalServers(addrs)}
		if followsPrimary(rest) {
			im.checkPorts(e, hosts, ports)
			line.shard = im.findOrAddShard(e, addrs)
			rest = im.writeShardAndTarget(line.shard, rest)
		} else {
			im.writeUnmonitoredHosts(quoteAll(addrs))
		}
		im.databaseLines = append(im.databaseLines, line)
		for _, p := range rest {
			if isShardKey(p.key) {
				im.addWarning(p, needsShardRule)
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
		im.fatalProblems = append(im.fatalProblems, config.Problem{At: e.at, Key: "host", Rule: rule})
	}
	for i, h := range hosts {
		h = strings.TrimSpace(h)
		if h == "" {
			im.addWarning(e, "has an empty name in its list of hosts, which is left out")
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

// hasPort reports whether one element of the key host is written as host:port. A socket directory does not count, since its name may
// contain a colon.
func hasPort(host string) bool {
	name, _, err := net.SplitHostPort(strings.TrimSpace(host))
	return err == nil && !strings.HasPrefix(name, "/")
}

// writeUnmonitoredHosts writes the setting hosts with the role "any", since PgBouncer does not check a server's role. addrs must already be
// quoted.
func (im *importer) writeUnmonitoredHosts(addrs []string) {
	if len(addrs) > 1 {
		im.writeLine("# These hosts take turns. If they are a primary and its standbys, let Fencepost follow the primary (docs/failover.md):")
		im.writeLine("# hosts = [%s]", strings.Join(addrs, ", "))
	}
	im.writeHostsWithRole(addrs, config.RoleAny)
}

// writeHostsWithRole writes the setting hosts, and gives every host the role. addrs must already be quoted.
func (im *importer) writeHostsWithRole(addrs []string, role config.Role) {
	var tables []string
	for _, addr := range addrs {
		tables = append(tables, fmt.Sprintf("{ addr = %s, role = %q }", addr, role))
	}
	im.writeLine("hosts = [%s]", strings.Join(tables, ", "))
}

// writeUsers writes a section for each line of [users]. The users of auth_file get no section, because Fencepost reads that file itself.
func (im *importer) writeUsers(entries []entry) error {
	for _, e := range entries {
		if e.section != "users" {
			continue
		}
		im.sourceLine = e.at
		all, err := pairs(e)
		if err != nil {
			return err
		}
		im.writeLine("\n[users.%s]", quote(e.key))
		for _, p := range all {
			if !im.reportIfUnknownKey(p) && !inherits(p) {
				im.setting(respelled(im.handleInlineComment(p)), reflect.TypeFor[config.User]())
			}
		}
	}
	return nil
}

func (im *importer) writePeers(entries []entry) error {
	for _, e := range entries {
		if e.section != "peers" || e.key == im.peerID { // All peers may share one list, which then includes this process.
			continue
		}
		im.sourceLine = e.at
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
				im.addWarning(p, "has no effect: each cancel for a peer has a connection of its own")
			default:
				im.reportIfUnknownKey(p)
			}
		}
		im.writeLine("\n[peers.%s]\naddr = %s", quote(e.key), quote(net.JoinHostPort(host, port)))
	}
	return nil
}

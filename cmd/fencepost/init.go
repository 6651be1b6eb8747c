package main

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/BurntSushi/toml"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"fencepost/internal/config"
)

// answers are the choices that init writes into settings.
type answers struct {
	hosts, fleet                         []string
	user, password, admin, adminPassword string
	listen, cert, key, serverCA          string
	port                                 int
	service, resolveCommits              bool
}

func initCommand() *cobra.Command {
	var a answers
	c := &cobra.Command{
		Use:   "init [FILE]",
		Short: "Write a first settings file",
		Long: `Write a first settings file, by default fencepost.toml. It asks for the servers,
the user and the password unless flags give them. It never overwrites a file.

Give a password literally, or as env:NAME or file:PATH. Paths are relative to the
settings file. With --fleet it writes a file for each member: fencepost-1.toml, ...`,
		Example: "  fencepost init --hosts 10.0.0.1,10.0.0.2 --user app --password env:APP_PASSWORD",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			path := localConfig
			if len(args) > 0 {
				path = args[0]
			} else if a.service && len(a.fleet) == 0 {
				path = defaultConfig
			}
			if err := a.ask(c.InOrStdin(), c.ErrOrStderr()); err != nil {
				return err
			}
			return a.write(path, c.OutOrStdout())
		},
	}
	f := c.Flags()
	f.SortFlags = false
	f.StringSliceVar(&a.hosts, "hosts", nil, "the primary and its standbys: host[:port],...")
	f.StringVar(&a.user, "user", "", "PostgreSQL user of the application")
	f.StringVar(&a.password, "password", "", "that user's password")
	f.StringVar(&a.admin, "admin", "ops", "user of the console")
	f.StringVar(&a.adminPassword, "admin-password", "", "that user's password (default: a random one)")
	f.StringVar(&a.listen, "listen", "", "address for clients (default: 127.0.0.1, or the member's)")
	f.IntVar(&a.port, "port", 6432, "port for clients; HTTP uses this port + 1")
	f.StringVar(&a.cert, "tls-cert", "", "require TLS from clients; Fencepost's certificate")
	f.StringVar(&a.key, "tls-key", "", "the key of that certificate")
	f.StringVar(&a.serverCA, "server-ca", "", "require TLS to servers, and verify them with this CA")
	f.StringSliceVar(&a.fleet, "fleet", nil, "the members of a fleet: ip[:7946],...")
	f.BoolVar(&a.service, "service", false, "use the directories of the systemd unit")
	f.BoolVar(&a.resolveCommits, "resolve-commits", false, "find out if a commit survived a failover")
	c.MarkFlagsRequiredTogether("tls-cert", "tls-key")
	return c
}

// ask completes the answers that have no default.
func (a *answers) ask(in io.Reader, out io.Writer) error {
	lines, hosts := bufio.NewScanner(in), strings.Join(a.hosts, ",")
	for _, q := range []struct {
		flag, text string
		to         *string
	}{{"hosts", "PostgreSQL servers (host:port, host:port, ...)", &hosts}, {"user", "User of the application", &a.user}, {"password", "Its password", &a.password}} {
		if *q.to != "" {
			continue
		}
		fmt.Fprint(out, q.text+": ")
		if f, ok := in.(*os.File); ok && q.to == &a.password && term.IsTerminal(int(f.Fd())) {
			typed, err := term.ReadPassword(int(f.Fd()))
			if fmt.Fprintln(out); err != nil {
				return err
			}
			*q.to = string(typed)
		} else if lines.Scan() {
			*q.to = lines.Text()
		}
		if *q.to == "" {
			return fmt.Errorf("an answer or --%s is needed", q.flag)
		}
	}
	if a.user == a.admin {
		return errors.New("the console needs a user of its own: choose another --admin")
	}
	a.hosts = strings.Fields(strings.ReplaceAll(hosts, ",", " "))
	return nil
}

// draft is the settings file of one process.
type draft struct {
	path, listen, fleet string
	port                int
}

// drafts plans the files. Members at one address get ports ten apart.
func (a *answers) drafts(path string) (all []draft, err error) {
	if len(a.fleet) == 0 {
		return []draft{{path: path, listen: cmp.Or(a.listen, "127.0.0.1"), port: a.port}}, nil
	}
	var members []netip.AddrPort
	seen := map[netip.AddrPort]bool{}
	for _, text := range a.fleet {
		m, err := netip.ParseAddrPort(text)
		if err != nil {
			m, err = netip.ParseAddrPort(net.JoinHostPort(text, "7946"))
		}
		if err != nil || seen[m] {
			return nil, fmt.Errorf("--fleet %s: each member needs an ip or ip:port of its own", text)
		}
		members, seen[m] = append(members, m), true
	}
	key, before := make([]byte, 32), map[netip.Addr]int{}
	rand.Read(key)
	for i, m := range members {
		all = append(all, draft{path: fmt.Sprintf("%s-%d.toml", strings.TrimSuffix(path, ".toml"), i+1), listen: cmp.Or(a.listen, m.Addr().String()), port: a.port + 10*before[m.Addr()],
			fleet: "\n[fleet]\n" + keys("name", "main", "member", fmt.Sprint("member-", i+1), "peer_id", i+1, "bind", m, "join", members,
				"fleet_size", len(members), "secret_key", base64.StdEncoding.EncodeToString(key))})
		before[m.Addr()]++
	}
	return all, nil
}

// keys is a line of TOML for each key and value.
func keys(pairs ...any) (text string) {
	for i := 0; i < len(pairs); i += 2 {
		line, _ := toml.Marshal(map[string]any{pairs[i].(string): pairs[i+1]}) // strings, numbers and lists of them
		text += string(line)
	}
	return text
}

func (a *answers) text(d draft) []byte {
	own := keys("listen_addr", d.listen, "listen_port", d.port, "admin_http", fmt.Sprint("127.0.0.1:", d.port+1), "admin_users", []string{a.admin},
		"pool_mode", "transaction", "default_pool_size", 20)
	state := strings.TrimSuffix(filepath.Base(d.path), ".toml") + ".state"
	if a.service {
		own, state = own+keys("unix_socket_dir", "/run/fencepost"), "/var/lib/fencepost/main.state"
	}
	if a.cert != "" {
		own += keys("client_tls_sslmode", "require", "client_tls_cert_file", a.cert, "client_tls_key_file", a.key)
	}
	if a.serverCA != "" {
		own += keys("server_tls_sslmode", "verify-full", "server_tls_ca_file", a.serverCA)
	}
	own += config.RecommendedProcessSettings
	if d.fleet != "" {
		own += config.RecommendedMemberSettings
	}
	own += a.resolveCommitsLines()
	shard := keys("hosts", a.hosts, "monitor_user", a.user, "state_file", state) + config.RecommendedShardSettings
	return fmt.Appendf(nil, `# "fencepost example" prints every setting with its meaning.
[fencepost]
%s
# One primary and its standbys, in any order.
[shards.main]
%s
# Every database of these servers, under its own name.
[databases."*"]
shard = "main"

[%s]
%s
# The console's user. PostgreSQL need not know it.
[%s]
%s%s`, own, shard,
		toml.Key{"users", a.user}, keys("password", a.password), toml.Key{"users", a.admin}, keys("password", a.adminPassword), d.fleet)
}

// resolveCommitsLines turns the setting on, or offers it in a comment.
func (a *answers) resolveCommitsLines() string {
	const purpose = "# After a failover, tell each client whether its commit survived. This costs a query for each writing transaction.\n"
	prefix := "# "
	if a.resolveCommits {
		prefix = ""
	}
	return purpose + prefix + keys("resolve_commits", true) + prefix + keys("failover_max_reconnect", "60s")
}

// write checks every file before it writes the first one.
func (a *answers) write(path string, out io.Writer) error {
	a.adminPassword = cmp.Or(a.adminPassword, rand.Text())
	all, err := a.drafts(path)
	if err != nil {
		return err
	}
	for _, d := range all {
		if _, err := os.Lstat(d.path); err == nil {
			return fmt.Errorf("%s exists: remove it, or name another file", d.path)
		}
		if _, err := config.Parse(d.path, a.text(d)); err != nil {
			return fmt.Errorf("the settings would not work, so no file was written:\n%w", err)
		}
	}
	mode, start := os.FileMode(0o600), "fencepost serve "+all[0].path
	if a.service {
		start = "systemctl enable --now fencepost    # it reads " + defaultConfig
	}
	if all[0].path == defaultConfig {
		mode = 0o640 // the package's directory passes its group on
	}
	for _, d := range all {
		f, err := os.OpenFile(d.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
		if err != nil {
			return err
		}
		_, err = f.Write(a.text(d))
		if err := errors.Join(err, f.Chmod(mode), f.Close()); err != nil {
			return err
		}
		fmt.Fprintf(out, "Wrote %s: clients connect to %s, port %d.\n", d.path, d.listen, d.port)
	}
	if len(all) > 1 {
		fmt.Fprintln(out, "Each member needs its own file. Repeat the steps below for each.")
	}
	if a.service && all[0].path != defaultConfig {
		fmt.Fprintf(out, "Before you start the service, copy its file to %s and let the group fencepost read it.\n", defaultConfig)
		fmt.Fprintln(out, "Also copy any certificate, key or password file that it names with a relative path to that directory.")
	}
	fmt.Fprintf(out, `The section [users.%[1]s] sets the console's password. Next:

  fencepost check --connect %[2]s
  %[3]s
  psql -h %[4]s -p %[5]d -U %[6]s postgres
  psql -h %[4]s -p %[5]d -U %[1]s fencepost -c 'SHOW SHARDS'
`, a.admin, all[0].path, start, strings.Replace(all[0].listen, "*", "127.0.0.1", 1), a.port, a.user)
	return nil
}

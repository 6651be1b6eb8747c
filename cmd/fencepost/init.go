package main

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"fencepost/actors/shard/statefile"
	"fencepost/internal/config"
	"fencepost/internal/config/connurl"
	"fencepost/internal/tlsconf"
	"fencepost/supervisor"
)

// defaultAdmin is the name of the console's user.
const defaultAdmin = "ops"

// answers are the choices that init writes into settings.
type answers struct {
	hosts, join, fleet                   []string
	user, password, admin, adminPassword string
	listen, cert, key, serverCA          string
	port, fleetSize                      int
	service, resolveCommits              bool
	// url has the further parameters of a URL. It is empty if the flags have named the servers.
	url connurl.URL
	// serverTLS holds the URL's TLS settings, with the files that findServerTLS has found.
	serverTLS connurl.TLS
}

func initCommand() *cobra.Command {
	var a answers
	var preceding precedingFlags
	c := &cobra.Command{
		Use:   "init [URL] [FILE]",
		Short: "Write a first settings file",
		Long: `Write a first settings file, by default fencepost.toml. It asks for the servers,
the user and the password unless a URL or flags give them. It never overwrites
a file.

Give a password literally, or as env:NAME or file:PATH. Paths are relative to the
settings file. With --join it writes one file for all members of a fleet.`,
		Example: `  fencepost init postgres://app@10.0.0.1,10.0.0.2/app
  fencepost init --hosts 10.0.0.1,10.0.0.2 --user app --password env:APP_PASSWORD`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := preceding.rejectListSplitBySpace(args); err != nil {
				return err
			}
			path, err := a.takeArguments(args)
			if err != nil {
				return err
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
	f.StringVar(&a.admin, "admin", defaultAdmin, "user of the console")
	f.StringVar(&a.adminPassword, "admin-password", "", "that user's password (default: a random one)")
	a.addURLFlags(c, "address for clients (default: 127.0.0.1; in a fleet, * or the member's)")
	f.StringSliceVar(&a.join, "join", nil, "a fleet's DNS name, or its members: host[:7946],...")
	f.IntVar(&a.fleetSize, "fleet-size", 0, "members to expect (default: as in --join, at least 2)")
	f.StringSliceVar(&a.fleet, "fleet", nil, "write a numbered file for each member: ip[:7946],...")
	f.BoolVar(&a.service, "service", false, "use the directories of the systemd unit")
	f.BoolVar(&a.resolveCommits, "resolve-commits", false, "find out if a commit survived a failover")
	c.MarkFlagsMutuallyExclusive("join", "fleet")
	preceding = trackPrecedingFlags(f)
	return c
}

// addURLFlags defines the flags that init shares with the commands that take a URL in the place of a file.
func (a *answers) addURLFlags(c *cobra.Command, listenUsage string) {
	f := c.Flags()
	f.StringVar(&a.listen, "listen", "", listenUsage)
	f.IntVar(&a.port, "port", defaultPort, "port for clients; HTTP uses this port + 1")
	f.StringVar(&a.cert, "tls-cert", "", "require TLS from clients; Fencepost's certificate")
	f.StringVar(&a.key, "tls-key", "", "the key of that certificate")
	f.StringVar(&a.serverCA, "server-ca", "", "require TLS to servers, and verify them with this CA")
	c.MarkFlagsRequiredTogether("tls-cert", "tls-key")
}

// takeArguments takes the answers that a URL gives, if there is one, and returns the path of the file to write.
func (a *answers) takeArguments(args []string) (path string, err error) {
	if i := slices.IndexFunc(args, isURL); i >= 0 {
		if i+1 < len(args) && strings.HasPrefix(args[i+1], ",") {
			return "", errArgumentAfterURL
		}
		err = a.fillFromURL(args[i])
		if err == nil {
			err = a.findServerTLS()
		}
		if err == nil && a.password == "" {
			err = a.findPassword()
		}
		args = slices.Concat(args[:i], args[i+1:])
	}
	switch {
	case err != nil:
		return "", err
	case len(args) > 1 || slices.ContainsFunc(args, isURL):
		return "", errors.New("name at most one URL and one file")
	case len(args) == 1:
		return args[0], nil
	case a.service && len(a.fleet) == 0:
		return defaultConfigPath, nil
	}
	return localConfigPath, nil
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
	if a.user == a.admin || a.admin == "" {
		return errors.New("the console needs a user of its own: choose another --admin")
	}
	a.hosts = strings.Fields(strings.ReplaceAll(hosts, ",", " "))
	return nil
}

// draft is the plan of one settings file.
type draft struct {
	path, listen, fleet string
	port                int
	// state is the state file, or "" for the default one.
	state string
	// socketDir is the directory of the Unix socket, or "" for none.
	socketDir string
	// variables is set if members share the file and one machine, and so differ in their environment. It has the first member's values.
	variables string
}

// drafts plans the files.
func (a *answers) drafts(path string) ([]draft, error) {
	switch {
	case len(a.join) > 0:
		return a.draftSharedFleetFile(path)
	case a.fleetSize != 0:
		return nil, errors.New("--fleet-size needs --join")
	case len(a.fleet) > 0:
		return a.draftFilePerMember(path)
	}
	return []draft{a.loneDraft(path)}, nil
}

// loneDraft plans the file of a process without a fleet. The drafts for a fleet begin with it.
func (a *answers) loneDraft(path string) draft {
	d := draft{
		path:      path,
		listen:    cmp.Or(a.listen, "127.0.0.1"),
		port:      a.port,
		state:     strings.TrimSuffix(filepath.Base(path), ".toml") + ".state",
		socketDir: defaultSocketDir,
	}
	if a.service {
		d.state = statefile.ServiceDir + "/main.state"
		d.socketDir = "/run/fencepost"
	}
	return d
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
	var port any = d.port
	http := fmt.Sprint("127.0.0.1:", d.port+1)
	if d.variables != "" {
		port, http, d.state = "env:MEMBER_PORT", "env:MEMBER_HTTP", "env:MEMBER_STATE"
		d.fleet += keys("member", "env:MEMBER_NAME", "bind", "env:MEMBER_BIND")
	}
	own := keys("listen_addr", d.listen, "listen_port", port, "admin_http", http)
	users := fmt.Sprintf("[%s]\n%s", toml.Key{"users", a.user}, keys("password", a.password))
	if a.admin != "" {
		own += keys("admin_users", []string{a.admin})
		users += "\n# The console's user. PostgreSQL need not know it.\n"
		users += fmt.Sprintf("[%s]\n%s", toml.Key{"users", a.admin}, keys("password", a.adminPassword))
	}
	own += keys("pool_mode", "transaction", "default_pool_size", 20)
	if d.socketDir != defaultSocketDir {
		own += keys("unix_socket_dir", d.socketDir)
	}
	if a.cert != "" {
		own += keys("client_tls_sslmode", "require", "client_tls_cert_file", a.cert, "client_tls_key_file", a.key)
	}
	own += a.serverConnectionTOML()
	own += config.RecommendedProcessSettings
	if d.fleet != "" {
		own += config.RecommendedMemberSettings
	}
	own += a.resolveCommitsLines()
	shard := keys("hosts", a.hosts, "monitor_user", a.user)
	if d.state != "" {
		shard += keys("state_file", d.state)
	}
	shard += config.RecommendedShardSettings
	return fmt.Appendf(nil, `# "fencepost example" prints every setting with its meaning.
[fencepost]
%s
# One primary and its standbys, in any order.
[shards.main]
%s
%s
%s%s`, own, shard, a.databaseSectionsTOML(), users, d.fleet)
}

// resolveCommitsLines turns the setting on, or offers it in a comment.
func (a *answers) resolveCommitsLines() string {
	const purpose = "# After a failover, tell each client whether its commit survived. This costs a query for each writing transaction.\n"
	prefix := "# "
	if a.resolveCommits {
		prefix = ""
	}
	return purpose + prefix + keys("resolve_commits", true)
}

func (a *answers) reportWritten(d draft, out io.Writer) {
	switch {
	case d.variables != "":
		fmt.Fprintf(out, "Wrote %s for all members. They share this machine, so give each its own values of these variables:\n", d.path)
		fmt.Fprintf(out, "\n  export %s\n\n", d.variables)
	case len(a.join) > 0:
		fmt.Fprintf(out, "Wrote %s for all members: clients connect to port %d of any of them.\n", d.path, d.port)
		fmt.Fprintf(out, "It expects %s. If you start with another number, change fleet_size.\n", counted(a.expectedMembers(), "member"))
	default:
		fmt.Fprintf(out, "Wrote %s: clients connect to %s, port %d.\n", d.path, d.listen, d.port)
	}
}

// keepStateOfURL leaves a draft's state file to the default if serve has written one for the URL's hosts, and returns what to tell the user.
// Without such a file, it returns "". A copy would miss a failover that the running process sees later.
func (a *answers) keepStateOfURL(d *draft) string {
	section := config.DefaultShard("main")
	for _, addr := range a.url.Hosts {
		section.Hosts = append(section.Hosts, config.Host{Addr: addr})
	}
	path := statefile.FindDefault(supervisor.DescribeForStateFile(section, nil))
	switch {
	case path == "":
		return ""
	case a.service || d.fleet != "": // The file is for another system user or for other machines.
		return adviseCopyingState(path)
	}
	d.state = ""
	return fmt.Sprintf("It sets no state_file, so Fencepost finds %s and remembers earlier failovers.\n", path)
}

// adviseCopyingState tells the user how to copy a state file. The files beside it hold the last primary, the lost commits and the webhook's
// report, so each must be copied too, and keep its suffix.
func adviseCopyingState(path string) string {
	quotedPath := "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
	return fmt.Sprintf(`To remember the failovers that fencepost serve has seen with this URL, copy its state files before the first start.
Do this for each new state_file, with its path in place of NEW:

  old=%s
  for file in "$old"*; do cp "$file" "NEW${file#"$old"}"; done

The user that runs Fencepost must own the copies.
`, quotedPath)
}

// write checks every file before it writes the first one.
func (a *answers) write(path string, out io.Writer) error {
	a.adminPassword = cmp.Or(a.adminPassword, rand.Text())
	all, err := a.drafts(path)
	if err != nil {
		return err
	}
	aboutState := a.keepStateOfURL(&all[0])
	var checked *config.Config
	var loginURL string
	for _, d := range all {
		if _, err := os.Lstat(d.path); err == nil {
			return fmt.Errorf("%s exists: remove it, or name another file", d.path)
		}
		d.variables = "" // They are not set yet, so the check uses plain values.
		if checked, err = config.Parse(d.path, a.text(d)); err != nil {
			return fmt.Errorf("the settings would not work, so no file was written:\n%w", err)
		}
		loginURL = cmp.Or(loginURL, statusPageLoginURL(&checked.Fencepost))
	}
	mode, start := os.FileMode(0o600), "fencepost serve "+all[0].path
	if a.service {
		start = "systemctl enable --now fencepost    # it reads " + defaultConfigPath
	}
	if all[0].path == defaultConfigPath {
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
		a.reportWritten(d, out)
	}
	fmt.Fprint(out, aboutState)
	if a.serverTLS.Warning != "" {
		fmt.Fprintln(out, "warning:", a.serverTLS.Warning)
	}
	for _, w := range checked.Warnings() {
		fmt.Fprintln(out, "warning:", w)
	}
	for _, advice := range checked.Advice() {
		fmt.Fprintln(out, "advice:", advice)
	}
	if checked.Fleet != nil {
		fmt.Fprintln(out, describeFleetLimit(checked.Fleet))
	}
	if len(all) > 1 {
		fmt.Fprintln(out, "Each member needs its own file. Repeat the steps below for each.")
	}
	if a.service && all[0].path != defaultConfigPath {
		fmt.Fprintf(out, "Before you start the service, copy its file to %s and let the group fencepost read it.\n", defaultConfigPath)
		fmt.Fprintln(out, "Also copy any certificate, key or password file that it names with a relative path to that directory.")
	}
	fmt.Fprintf(out, `The section [users.%[1]s] sets the console's password. Next:

  fencepost check --connect %[2]s
  %[3]s
  psql -h %[4]s -p %[5]d -U %[6]s %[7]s
  fencepost console 'SHOW SHARDS' %[2]s

For the status page, open %[8]s on that machine.
Log in as %[1]s, with the console's password.
`, a.admin, all[0].path, start, strings.Replace(all[0].listen, "*", "127.0.0.1", 1), a.port, a.user, cmp.Or(a.url.Database, "postgres"), loginURL)
	return nil
}

// statusPageLoginURL is where a browser logs in. Where clients need TLS, so does this login.
func statusPageLoginURL(f *config.Fencepost) string {
	scheme := "http"
	if tlsconf.Mode(f.ClientTLSMode).Requires() {
		scheme = "https"
	}
	return scheme + "://" + f.AdminHTTP + "/login"
}

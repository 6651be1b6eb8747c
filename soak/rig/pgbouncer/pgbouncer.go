// Package pgbouncer starts PgBouncer for what is compared with it or works beside it.
package pgbouncer

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"fencepost/soak/rig/program"
)

// Config says what to start.
type Config struct {
	Name     string   // of the process and its log
	Argv     []string // the program, as debian.Find has it
	Dir      string   // a folder of the account's
	Addr     string   // ip:port for clients
	Server   string   // ip:port of PostgreSQL
	Database string   // the name that clients use, and what else its connection string has, such as "app dbname=x"
	User     string   // who may log in, without a password
	Password string   // of User, if More sets another auth_type
	More     string   // lines of [pgbouncer], and other sections behind them
	Env      []string
	As       *syscall.Credential
	Session  bool // see program.Command

	MoreUsers []string // who may log in like User
}

// Start starts it. It may not accept clients yet.
func Start(c Config) (*program.Process, error) {
	file, err := c.Write()
	if err != nil {
		return nil, err
	}
	return program.Start(program.Command{Name: c.Name, Argv: append(slices.Clone(c.Argv), file), Env: c.Env, Dir: c.Dir,
		Log: filepath.Join(c.Dir, c.Name+".log"), As: c.As, Session: c.Session})
}

// Write writes its settings and returns their file.
func (c Config) Write() (string, error) {
	own, server := netip.MustParseAddrPort(c.Addr), netip.MustParseAddrPort(c.Server)
	name, rest, _ := strings.Cut(c.Database, " ")
	users, file := filepath.Join(c.Dir, "users.txt"), filepath.Join(c.Dir, "pgbouncer.ini")
	ini := fmt.Sprintf("[databases]\n%s = host=%s port=%d %s\n[pgbouncer]\nlisten_addr = %s\nlisten_port = %d\nunix_socket_dir =\n"+
		"auth_type = trust\nauth_file = %s\n%s", name, server.Addr(), server.Port(), rest, own.Addr(), own.Port(), users, c.More)
	var passwords []byte
	for _, user := range append([]string{c.User}, c.MoreUsers...) {
		passwords = fmt.Appendf(passwords, "%q %q\n", user, c.Password)
	}
	return file, errors.Join(os.WriteFile(file, []byte(ini), 0o644), os.WriteFile(users, passwords, 0o644))
}

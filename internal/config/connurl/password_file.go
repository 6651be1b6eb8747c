package connurl

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/jackc/pgpassfile"

	"fencepost/internal/config"
)

// defaultSocketDirs are the default socket directories of libpq's common builds. The password file calls such a directory localhost.
var defaultSocketDirs = []string{"/var/run/postgresql", "/run/postgresql", "/tmp"}

// FindPassword returns the password from the URL or from PGPASSWORD. If neither has one, it reads the password file on each call, and
// returns the password of the first host that has an entry. The result is not set if there is no password. It returns an error for a
// password file that libpq would not use.
func (u *URL) FindPassword() (config.Secret, error) {
	if u.password.IsSet() {
		return u.password, nil
	}
	path := cmp.Or(u.params["passfile"], pathInHomeDir(".pgpass"))
	if !isRegularFile(path) {
		return config.Secret{}, nil
	}
	if info, err := os.Stat(path); err == nil && info.Mode()&groupAndOthers != 0 {
		return config.Secret{}, fmt.Errorf("other users have access to the password file %s: run chmod 600 on it, or use PGPASSWORD", path)
	}
	passfile, err := pgpassfile.ReadPassfile(path)
	if err != nil {
		return config.Secret{}, fmt.Errorf("read the password file: %w", err)
	}
	return u.lookUpPassword(passfile), nil
}

func (u *URL) lookUpPassword(passfile *pgpassfile.Passfile) config.Secret {
	for _, addr := range u.Hosts {
		host, port := config.Host{Addr: addr}.HostPort()
		find := func(host string) string {
			return passfile.FindPassword(host, strconv.Itoa(int(port)), cmp.Or(u.Database, u.User), u.User)
		}
		password := find(host)
		if password == "" && slices.Contains(defaultSocketDirs, host) {
			password = find("localhost")
		}
		if password != "" {
			return config.NewSecret(password)
		}
	}
	return config.Secret{}
}

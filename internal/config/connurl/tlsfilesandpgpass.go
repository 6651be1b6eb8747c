package connurl

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/jackc/pgpassfile"

	"fencepost/internal/config"
	"fencepost/internal/tlsconf"
)

// TLS holds the TLS settings for connections to the servers. The paths are absolute.
type TLS struct {
	Mode                               tlsconf.Mode
	CAFile, CRLFile, CertFile, KeyFile string
}

// readTLS derives the TLS settings from a URL's parameters by libpq's rules, including its default files in ~/.postgresql.
func readTLS(params parameters) (TLS, error) {
	t := TLS{Mode: tlsconf.Mode(params["sslmode"])}
	rootCert := params["sslrootcert"]
	if rootCert == "system" {
		t.Mode = tlsconf.VerifyFull // Anybody can get a certificate from a public CA, so the host name must be checked.
		t.CAFile = config.SystemCAFile()
		if t.CAFile == "" {
			return t, errors.New("sslrootcert is system, but this system has no file of CA certificates: give sslrootcert the path of one")
		}
	}
	if t.Mode == tlsconf.Disable {
		return t, nil
	}
	if t.Mode.Requires() {
		rootCert = cmp.Or(rootCert, existingLibpqFile("root.crt"))
	}
	t.CAFile = cmp.Or(t.CAFile, absolutePath(rootCert))
	if t.Mode == tlsconf.Require && t.CAFile != "" {
		t.Mode = tlsconf.VerifyCA
	}
	if t.Mode.Verifies() {
		t.CRLFile = absolutePath(cmp.Or(params["sslcrl"], existingLibpqFile("root.crl")))
	}
	cert := cmp.Or(params["sslcert"], existingLibpqFile("postgresql.crt"))
	key := cmp.Or(params["sslkey"], existingLibpqFile("postgresql.key"))
	if cert != "" && key != "" {
		t.CertFile = absolutePath(cert)
		t.KeyFile = absolutePath(key)
	}
	return t, nil
}

// FindPassword returns the password from the URL or from PGPASSWORD. If neither has one, it reads the password file on each call, and
// returns the password of the first host that has an entry. The result is not set if there is no password.
func (u *URL) FindPassword() config.Secret {
	if u.password.IsSet() {
		return u.password
	}
	passfile, err := pgpassfile.ReadPassfile(u.passfile)
	if err != nil {
		return config.Secret{}
	}
	for _, addr := range u.Hosts {
		host, port := config.Host{Addr: addr}.HostPort()
		find := func(host string) string {
			return passfile.FindPassword(host, strconv.Itoa(int(port)), cmp.Or(u.Database, u.User), u.User)
		}
		password := find(host)
		if password == "" && strings.HasPrefix(host, "/") {
			password = find("localhost")
		}
		if password != "" {
			return config.NewSecret(password)
		}
	}
	return config.Secret{}
}

// pathInHomeDir joins the user's home directory and path. It returns "" if there is no home directory.
func pathInHomeDir(path string) string {
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	return filepath.Join(home, path)
}

// existingLibpqFile returns the path of a file in ~/.postgresql, or "" if there is no such file.
func existingLibpqFile(name string) string {
	path := pathInHomeDir(filepath.Join(".postgresql", name))
	if _, err := os.Stat(path); err != nil {
		return ""
	}
	return path
}

// absolutePath makes a path absolute, so that it stays valid in a settings file that is written to another directory. An empty path stays
// empty.
func absolutePath(path string) string {
	if full, err := filepath.Abs(path); err == nil && path != "" {
		return full
	}
	return path
}

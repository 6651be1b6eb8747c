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

// TLS is how to secure the connections to the servers. The paths are absolute.
type TLS struct {
	Mode                               tlsconf.Mode
	CAFile, CRLFile, CertFile, KeyFile string
}

// readTLS follows libpq, including its default files in ~/.postgresql.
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
		rootCert = cmp.Or(rootCert, defaultFile("root.crt"))
	}
	t.CAFile = cmp.Or(t.CAFile, absolute(rootCert))
	if t.Mode == tlsconf.Require && t.CAFile != "" {
		t.Mode = tlsconf.VerifyCA
	}
	if t.Mode.Verifies() {
		t.CRLFile = absolute(cmp.Or(params["sslcrl"], defaultFile("root.crl")))
	}
	cert := cmp.Or(params["sslcert"], defaultFile("postgresql.crt"))
	key := cmp.Or(params["sslkey"], defaultFile("postgresql.key"))
	if cert != "" && key != "" {
		t.CertFile = absolute(cert)
		t.KeyFile = absolute(key)
	}
	return t, nil
}

// FindPassword returns the password of the URL or of PGPASSWORD. Without one, it reads the password file anew, and returns the entry of
// the first host that has one. The result is not set if there is no password.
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

// inHome returns "" if there is no home directory.
func inHome(path string) string {
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	return filepath.Join(home, path)
}

// defaultFile returns the path of a file in ~/.postgresql, or "" if there is no such file.
func defaultFile(name string) string {
	path := inHome(filepath.Join(".postgresql", name))
	if _, err := os.Stat(path); err != nil {
		return ""
	}
	return path
}

// absolute keeps a path valid in a settings file that is written to another directory.
func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil && path != "" {
		return full
	}
	return path
}

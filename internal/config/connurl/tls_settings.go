package connurl

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"fencepost/internal/tlsconf"
)

// TLS holds the TLS settings for connections to the servers. An empty field leaves its setting at the default. The paths are absolute.
type TLS struct {
	Mode                               tlsconf.Mode
	CAFile, CRLFile, CertFile, KeyFile string
	Protocols                          string
	// Warning is set if the URL names a root certificate that its mode does not use.
	Warning string
}

// FindTLS derives the TLS settings by libpq's rules, including its default files in ~/.postgresql. It looks for the files on each call.
// If ownCA is not empty, it becomes CAFile unchanged, and the mode is raised to verify-full unless it is verify-ca.
//
// A missing file that a parameter names is an error. libpq skips such a file, so a typo there would turn a check off.
func (u *URL) FindTLS(ownCA string) (TLS, error) {
	t := TLS{Mode: tlsconf.Mode(u.params["sslmode"]), CAFile: ownCA}
	isSystem := ownCA == "" && u.params["sslrootcert"] == "system"
	if isSystem && t.Mode != "" && t.Mode != tlsconf.VerifyFull {
		return TLS{}, errors.New("sslrootcert=system needs sslmode=verify-full, because anybody can get a certificate from a public CA")
	}
	if isSystem || ownCA != "" && t.Mode != tlsconf.VerifyCA {
		t.Mode = tlsconf.VerifyFull
	}
	var err error
	t.Protocols, err = u.params.tlsProtocols()
	switch {
	case err != nil || t.Mode == tlsconf.Disable:
		return t, err
	case ownCA == "" && !slices.ContainsFunc(u.Hosts, isTCP):
		return TLS{}, nil // A Unix socket has no TLS, so libpq needs none of the files.
	case isSystem:
		t.CAFile, err = systemCAs()
	case ownCA == "":
		err = t.findRootCertificate(u.params)
	}
	if err == nil && t.Mode.Verifies() {
		err = t.findCRLs(u.params, !isSystem)
	}
	if err != nil {
		return TLS{}, err
	}
	if u.params["sslcertmode"] != "disable" {
		err = t.findClientCertificate(u.params)
	}
	return t, err
}

// isNeeded reports whether libpq would refuse to log in without TLS.
func (t *TLS) isNeeded(params parameters) bool {
	return t.Mode.Requires() || params["channel_binding"] == "require"
}

// findRootCertificate sets CAFile. With a root certificate, libpq verifies the server in every mode. But under prefer and allow it also
// takes a connection without TLS, so the verification protects nothing there, unless channel binding rules that connection out.
func (t *TLS) findRootCertificate(params parameters) error {
	named := params["sslrootcert"]
	path := pathOrLibpqDefault(named, "root.crt")
	info, err := os.Stat(path)
	switch {
	case err != nil && named != "":
		return missingFileError("sslrootcert", err)
	case !t.isNeeded(params):
		if named != "" {
			t.Warning = "sslrootcert has no effect with sslmode prefer or allow. To verify the servers, add sslmode=verify-full"
		}
	case err == nil && info.IsDir():
		return fmt.Errorf("%s is a directory: give sslrootcert the file with the servers' CA", path)
	case err == nil:
		t.CAFile = path
		if !t.Mode.Verifies() {
			t.Mode = tlsconf.VerifyCA
		}
	case t.Mode.Verifies():
		return fmt.Errorf("sslmode is %s, but the servers' CA is not in %s: add sslrootcert=FILE to the URL, or sslrootcert=system for a public CA",
			t.Mode, cmp.Or(path, "~/.postgresql/root.crt"))
	}
	return nil
}

// findCRLs sets CRLFile. A missing directory stays in it and fails later, because libpq then refuses every server.
func (t *TLS) findCRLs(params parameters, mayUseDefault bool) error {
	named, dir := params["sslcrl"], params["sslcrldir"]
	var paths []string
	if named != "" || dir == "" && mayUseDefault {
		path := pathOrLibpqDefault(named, "root.crl")
		if _, err := os.Stat(path); err == nil {
			paths = append(paths, path)
		} else if named != "" {
			return missingFileError("sslcrl", err)
		}
	}
	dirs := absolutePaths(dir)
	if dir != "" && dirs == nil {
		return errors.New("sslcrldir names no directory: correct it in the URL or in PGSSLCRLDIR")
	}
	t.CRLFile = tlsconf.JoinPathList(append(paths, dirs...))
	return nil
}

// findClientCertificate sets CertFile and KeyFile. Without a certificate, libpq does not look for a key.
func (t *TLS) findClientCertificate(params parameters) error {
	cert := pathOrLibpqDefault(params["sslcert"], "postgresql.crt")
	switch _, err := os.Stat(cert); {
	case err != nil && params["sslcert"] != "":
		return missingFileError("sslcert", err)
	case errors.Is(err, fs.ErrPermission) && t.isNeeded(params): // The directory may also hide a root certificate.
		return fmt.Errorf("cannot look for a client certificate: %w. Correct HOME or the permissions, or add sslcertmode=disable", err)
	case err != nil:
		return nil //nolint:nilerr // The default certificate is optional.
	}
	key := pathOrLibpqDefault(params["sslkey"], "postgresql.key")
	info, err := os.Stat(key)
	if err != nil {
		return fmt.Errorf("the client certificate %s has no key: %w. Name the key with sslkey, or add sslcertmode=disable", cert, err)
	}
	if !isPrivateKeyFile(info) {
		return fmt.Errorf("the key %s must be a regular file without access for other users: run chmod 600 on it, or chmod 640 if root owns it", key)
	}
	t.CertFile = cert
	t.KeyFile = key
	return nil
}

// isPrivateKeyFile applies libpq's rule for the permissions of a key. If root owns the key, a group may read it.
func isPrivateKeyFile(info fs.FileInfo) bool {
	forbidden := groupAndOthers
	if owner, ok := info.Sys().(*syscall.Stat_t); ok && owner.Uid == 0 {
		forbidden &^= 0o040
	}
	return info.Mode().IsRegular() && info.Mode()&forbidden == 0
}

func missingFileError(parameter string, err error) error {
	return fmt.Errorf("cannot find the file that %s names: %w. Correct the path in the URL or in PG%s", parameter, err, strings.ToUpper(parameter))
}

// tlsProtocols returns the value of server_tls_protocols, or "" for TLS 1.2 and 1.3. Older versions stay off, as they do in OpenSSL 3.
func (p parameters) tlsProtocols() (string, error) {
	lowest := cmp.Or(strings.ToLower(p["ssl_min_protocol_version"]), "tlsv1.2")
	highest := cmp.Or(strings.ToLower(p["ssl_max_protocol_version"]), "tlsv1.3")
	if lowest == "tlsv1" || lowest == "tlsv1.1" {
		lowest = "tlsv1.2"
	}
	switch {
	case lowest == "tlsv1.2" && highest == "tlsv1.3":
		return "", nil
	case lowest == highest && (lowest == "tlsv1.2" || lowest == "tlsv1.3"):
		return lowest, nil
	}
	return "", errors.New("ssl_min_protocol_version and ssl_max_protocol_version must allow TLSv1.2 or TLSv1.3: " +
		"correct them in the URL, or in PGSSLMINPROTOCOLVERSION and PGSSLMAXPROTOCOLVERSION")
}

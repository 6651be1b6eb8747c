package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/BurntSushi/toml"

	"fencepost/internal/config"
	"fencepost/internal/config/connurl"
	"fencepost/internal/tlsconf"
)

// This file turns a URL into the answers from which init writes a settings file. serve and check use the same answers, without writing a
// file.

var (
	// urlPattern also matches a URL with a typo, and other connection strings. If these were taken for file names, an error would echo
	// them, including any password.
	urlPattern        = regexp.MustCompile(`(?i)://|^env:|^postgres(ql)?:|:.*@|password=`)
	envVarNamePattern = regexp.MustCompile(`^[A-Za-z_]\w*$`)
)

// errArgumentAfterURL is for a further argument after a URL. The shell splits a URL at a space in its list of hosts.
var errArgumentAfterURL = errors.New("another argument follows the URL: write one URL without spaces, as in postgres://USER@HOST1,HOST2/DATABASE")

// isURL reports whether an argument looks like a URL, another connection string or env:NAME. The name of an existing file never counts.
func isURL(arg string) bool {
	_, err := os.Stat(arg)
	return err != nil && urlPattern.MatchString(arg)
}

// parseURLArgument parses a URL. For env:NAME, it parses the URL in that environment variable. It temporarily puts libpq's variables back
// into the environment, so it must run before anything logs in to a server.
func parseURLArgument(arg string) (*connurl.URL, error) {
	config.RestoreLibpqVariables()
	defer config.HideLibpqVariables()
	prefix, name, _ := strings.Cut(arg, ":")
	if !strings.EqualFold(prefix, "env") {
		return connurl.Parse(arg)
	}
	if prefix != "env" || !envVarNamePattern.MatchString(name) { // The shell may have expanded env:$NAME to the URL, so the error does not quote it.
		return nil, errors.New("write env: in lower case, and then the name of a variable without a dollar sign, as in env:DATABASE_URL")
	}
	text := os.Getenv(name)
	if strings.TrimSpace(text) == "" {
		return nil, fmt.Errorf("the environment variable %s is empty or not set: give it a URL such as postgres://USER@HOST1,HOST2/DATABASE", name)
	}
	u, err := connurl.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", arg, err)
	}
	return u, nil
}

// fillFromURL fills in the servers and the user.
func (a *answers) fillFromURL(arg string) error {
	if len(a.hosts) > 0 || a.user != "" {
		return errors.New("a URL names the servers and the user, so leave out --hosts and --user")
	}
	u, err := parseURLArgument(arg)
	if err != nil {
		return err
	}
	a.url = *u
	a.hosts = u.Hosts
	a.user = u.User
	return nil
}

// findServerTLS looks for the certificates as libpq does, and stores the result in a.serverTLS. --server-ca takes the place of the URL's CA.
func (a *answers) findServerTLS() (err error) {
	a.serverTLS, err = a.url.FindTLS(a.serverCA)
	return err
}

// findPassword looks up the password as libpq does, and stores it in a.password. It leaves a.password empty if there is none.
func (a *answers) findPassword() error {
	found, err := a.url.FindPassword()
	if err != nil {
		return err
	}
	a.password = found.Reveal()
	isReference := strings.HasPrefix(a.password, "env:") || strings.HasPrefix(a.password, "file:")
	if isReference || !utf8.ValidString(a.password) || found.IsSet() && !found.Plaintext() {
		return errors.New("the URL's user needs a password in plain UTF-8. It cannot begin with env: or file:, or be a hash or a verifier")
	}
	return nil
}

// nonEmptyTOMLLines returns a line of TOML for each pair of key and value, except where the value is empty.
func nonEmptyTOMLLines(pairs ...string) (text string) {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			text += keys(pairs[i], pairs[i+1])
		}
	}
	return text
}

// serverConnectionTOML returns the lines of [fencepost] that say how to connect to the servers.
func (a *answers) serverConnectionTOML() string {
	tls := a.serverTLS
	if a.serverCA != "" { // Without a URL, only the flag says anything about TLS.
		tls.Mode = cmp.Or(tls.Mode, tlsconf.VerifyFull)
		tls.CAFile = a.serverCA
	}
	lines := nonEmptyTOMLLines("server_tls_sslmode", string(tls.Mode), "server_tls_ca_file", tls.CAFile,
		"server_tls_crl_file", tls.CRLFile, "server_tls_cert_file", tls.CertFile, "server_tls_key_file", tls.KeyFile,
		"server_tls_protocols", tls.Protocols, "server_channel_binding", a.url.ChannelBinding)
	if a.url.ConnectTimeout > 0 {
		lines += keys("server_connect_timeout", a.url.ConnectTimeout.String())
	}
	return lines
}

// databaseSectionsTOML returns the [databases] sections, which serve every database of the servers.
func (a *answers) databaseSectionsTOML() string {
	lines := nonEmptyTOMLLines("shard", "main", "target", string(a.url.Target), "application_name", a.url.ApplicationName)
	sections := "# Every database of these servers, under its own name.\n[databases.\"*\"]\n" + lines
	if name := a.url.Database; name != "" && name != "*" {
		const purpose = "# Fencepost checks the servers in this database if they refuse it the database postgres."
		sections += fmt.Sprintf("\n%s\n[%s]\n%s", purpose, toml.Key{"databases", name}, lines)
	}
	return sections
}

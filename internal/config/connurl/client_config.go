package connurl

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/config"
	"fencepost/internal/tlsconf"
)

var (
	// startupParameters are the settings of a session that pgconn takes from a connection string or from libpq's variables.
	startupParameters = []string{"application_name", "client_encoding", "options", "timezone"}

	// clientParameters lists the parameters that a command accepts in addition to those of the servers' URL. pgconn applies the first line.
	// The others are ignored, which costs no protection.
	clientParameters = []string{
		"target_session_attrs", "sslcertmode", "sslnegotiation", "min_protocol_version", "max_protocol_version",
		"fallback_application_name", "load_balance_hosts", "sslcompression",
		"tcp_user_timeout", "keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count",
	}
)

// ClientConfig is pgconn.ParseConfig with libpq's rules for TLS and for the password file. It is for the commands that connect as psql
// does, so text may also be a keyword/value string. It reads the certificates and CRLs, and prints its warnings to warnings.
func ClientConfig(text string, warnings io.Writer) (*pgconn.Config, error) {
	u, login, err := parseForClient(text)
	if err != nil {
		return nil, err
	}
	found, err := u.FindTLS("")
	if err != nil {
		return nil, err
	}
	if found.Warning != "" {
		fmt.Fprintln(warnings, "warning:", found.Warning)
	}
	if err := found.applyTo(login); err != nil {
		return nil, err
	}
	password, err := u.FindPassword()
	if err != nil { // The login may need no password, so psql only warns too.
		fmt.Fprintln(warnings, "warning:", err)
	}
	login.Password = password.Reveal()
	maps.DeleteFunc(login.RuntimeParams, func(name, _ string) bool { return !slices.Contains(startupParameters, name) })
	return login, nil
}

// parseForClient returns the string's parameters, and a configuration without TLS and without the password file.
func parseForClient(text string) (*URL, *pgconn.Config, error) {
	if !strings.HasPrefix(text, "postgres://") && !strings.HasPrefix(text, "postgresql://") {
		converted, err := urlOfKeywords(text)
		if err != nil {
			return nil, nil, err
		}
		text = converted
	}
	_, query, err := splitURL(text)
	if err != nil {
		return nil, nil, err
	}
	login, err := pgconn.ParseConfig(withoutFiles(text, query))
	if err != nil {
		return nil, nil, redactParseError(err)
	}
	u := &URL{Hosts: hostsOf(login), User: login.User, Database: login.Database, params: parseQuery(query)}
	if login.Password != "" {
		u.password = config.NewSecret(login.Password)
	}
	_, hasPassword := u.params["password"]
	variableByName := u.params.addEnvironment()
	for _, name := range slices.Sorted(maps.Keys(u.params)) {
		switch {
		case u.isSupportedForClient(name):
		case variableByName[name] != "":
			return nil, nil, errors.New(unsupportedMessage("the environment variable "+variableByName[name], name))
		case hasPassword || strings.Contains(query, "@"): // The name may be a part of a password.
			return nil, nil, errors.New("the connection string has an unsupported parameter: to see its name, move the password to PGPASSWORD")
		default:
			return nil, nil, errors.New(unsupportedMessage("the parameter "+name, name))
		}
	}
	u.params["requirepeer"] = cmp.Or(login.RuntimeParams["requirepeer"], u.params["requirepeer"]) // It may come from a service.
	return u, login, errors.Join(u.params.checkValues(), u.checkParametersOfHosts())
}

func (u *URL) isSupportedForClient(name string) bool {
	switch name {
	case "service": // pgconn reads the service's file, but does not tell what it says about TLS.
		return !slices.ContainsFunc(u.Hosts, isTCP)
	case "require_auth": // pgconn would take an empty value for "any method".
		return u.params[name] != ""
	}
	return u.params.isSupported(name) || slices.Contains(clientParameters, name) || slices.Contains(startupParameters, name)
}

// applyTo replaces each host's attempt without TLS by the attempts that libpq makes in this mode.
func (t *TLS) applyTo(login *pgconn.Config) error {
	hosts := slices.Insert(login.Fallbacks, 0, &pgconn.FallbackConfig{Host: login.Host, Port: login.Port})
	if !slices.ContainsFunc(hosts, func(host *pgconn.FallbackConfig) bool { return isTCP(host.Host) }) {
		return nil
	}
	if login.SSLNegotiation == "direct" && !t.Mode.Requires() {
		return errors.New("sslnegotiation=direct needs sslmode require, verify-ca or verify-full")
	}
	shared, err := t.load()
	if err != nil {
		return err
	}
	var attempts []*pgconn.FallbackConfig
	for _, plain := range hosts {
		if shared == nil || isSocket(plain.Host) {
			attempts = append(attempts, plain)
			continue
		}
		secure := &pgconn.FallbackConfig{Host: plain.Host, Port: plain.Port, TLSConfig: tlsconf.ForHost(shared, plain.Host)}
		switch {
		case t.Mode.Requires():
			attempts = append(attempts, secure)
		case t.Mode == tlsconf.Allow:
			attempts = append(attempts, plain, secure)
		default:
			attempts = append(attempts, secure, plain)
		}
	}
	login.TLSConfig = attempts[0].TLSConfig
	login.Fallbacks = attempts[1:]
	return nil
}

// load reads the files. It returns nil with the mode disable.
func (t *TLS) load() (*tls.Config, error) {
	settings := tlsconf.Settings{Mode: t.Mode, CAFile: t.CAFile, CRLFile: t.CRLFile, CertFile: t.CertFile, KeyFile: t.KeyFile, Protocols: t.Protocols}
	var shared *tls.Config
	files, err := settings.Read()
	if err == nil {
		shared, err = settings.ForServers(files)
	}
	if fault, ok := errors.AsType[*tlsconf.Fault](err); ok {
		pathByKey := map[string]string{"ca_file": t.CAFile, "crl_file": t.CRLFile, "cert_file": t.CertFile, "key_file": t.KeyFile}
		return nil, fmt.Errorf("%s: %w", pathByKey[fault.Key], fault.Err)
	}
	return shared, err
}

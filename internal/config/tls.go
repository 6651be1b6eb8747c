package config

import (
	"cmp"
	"crypto/tls"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"fencepost/internal/auth/hba"
	"fencepost/internal/tlsconf"
)

// ClientTLS returns the settings for TLS with clients. The mode is disable if they name none. See also AllowsSelfSigned.
func (f *Fencepost) ClientTLS() tlsconf.Settings {
	mode := cmp.Or(tlsconf.Mode(f.ClientTLSMode), tlsconf.Disable)
	return tlsconf.Settings{Mode: mode, KeyFile: f.ClientTLSKeyFile, CertFile: f.ClientTLSCertFile, CAFile: f.ClientTLSCAFile,
		CRLFile: f.ClientTLSCRLFile, More: tlsconf.Join(f.ClientTLSMoreCerts),
		Protocols: f.ClientTLSProtocols, Ciphers: f.ClientTLSCiphers, Curve: f.ClientTLSCurve}
}

// AllowsSelfSigned reports whether a process that listens beyond loopback offers TLS with a self-signed certificate, in place of ClientTLS.
func (f *Fencepost) AllowsSelfSigned() bool { return f.ClientTLSMode == "" }

// RequiresClientCertificates reports whether any client must show a certificate. If none must, a fault of client_tls_ca_file or
// client_tls_crl_file locks nobody out.
func (c *Config) RequiresClientCertificates() bool {
	if c.Fencepost.AuthType == AuthCert || c.Fencepost.ClientTLS().Mode.Verifies() {
		return true
	}
	return c.Rules != nil && slices.ContainsFunc(c.Rules.All(), func(rule hba.Rule) bool { return rule.ClientCert != "" })
}

// ServerTLS is what the settings say about TLS with the servers of a shard.
func (c *Config) ServerTLS(shard *Shard) tlsconf.Settings { return c.serverTLSWith(shard.ownTLS()) }

// serverTLSWith returns the settings of [fencepost] after those of a shard, and then those of a host, have overridden them.
//
// As in libpq, require verifies the server if there is a CA file. An override cannot unset that file, so one that lowers verify-ca or
// verify-full to require counts as having none, unless it names its own.
func (c *Config) serverTLSWith(overrides ...OwnTLS) tlsconf.Settings {
	f := &c.Fencepost
	s := tlsconf.Settings{Mode: tlsconf.Mode(f.ServerTLSMode), CAFile: f.ServerTLSCAFile, CRLFile: f.ServerTLSCRLFile,
		KeyFile: f.ServerTLSKeyFile, CertFile: f.ServerTLSCertFile, Binding: tlsconf.Mode(f.ServerChannelBinding),
		Protocols: f.ServerTLSProtocols, Ciphers: f.ServerTLSCiphers}
	hasCA := s.CAFile != ""
	for _, own := range overrides {
		isLowered := s.Mode.Verifies() && tlsconf.Mode(own.Mode) == tlsconf.Require
		hasCA = own.CAFile != "" || hasCA && !isLowered
		s = own.over(s)
	}
	s.Mode = f.effectiveServerMode(s.Mode, hasCA)
	return s
}

// effectiveServerMode turns require into verify-ca where libpq would. PgBouncer never does.
func (f *Fencepost) effectiveServerMode(mode tlsconf.Mode, hasCA bool) tlsconf.Mode {
	if mode == tlsconf.Require && hasCA && !f.LikePgBouncer {
		return tlsconf.VerifyCA
	}
	return mode
}

// HostTLS is ServerTLS for each host of a shard; nil where no host has settings of its own.
func (c *Config) HostTLS(shard *Shard) map[tlsconf.Host]tlsconf.Settings {
	if !slices.ContainsFunc(shard.Hosts, Host.hasTLS) {
		return nil
	}
	all := map[tlsconf.Host]tlsconf.Settings{}
	for _, h := range shard.Hosts {
		name, port := h.HostPort()
		all[tlsconf.Host{Name: name, Port: port}] = c.serverTLSWith(shard.ownTLS(), h.TLS)
	}
	return all
}

// PeerTLS is what the settings say about TLS for cancels to a peer. The servers' mode is not inherited: their authority, a cloud's for
// one, rarely signs the certificates of poolers. For the same reason, require verifies only with the peer's own CA file.
func (c *Config) PeerTLS(p *CancelPeer) tlsconf.Settings {
	s := OwnTLS{CAFile: p.TLSCAFile, CRLFile: p.TLSCRLFile}.over(c.serverTLSWith())
	s.Mode = c.Fencepost.effectiveServerMode(cmp.Or(tlsconf.Mode(p.TLSMode), tlsconf.Prefer), p.TLSCAFile != "")
	return s
}

// OwnTLS are the server_tls settings of a shard, a host or a peer. "" inherits.
type OwnTLS struct {
	Mode                               SSLMode
	CAFile, CRLFile, CertFile, KeyFile string
}

func (s *Shard) ownTLS() OwnTLS {
	return OwnTLS{s.ServerTLSMode, s.ServerTLSCAFile, s.ServerTLSCRLFile, s.ServerTLSCertFile, s.ServerTLSKeyFile}
}

func (o OwnTLS) over(s tlsconf.Settings) tlsconf.Settings {
	s.Mode, s.CAFile, s.CRLFile = cmp.Or(tlsconf.Mode(o.Mode), s.Mode), cmp.Or(o.CAFile, s.CAFile), cmp.Or(o.CRLFile, s.CRLFile)
	s.CertFile, s.KeyFile = cmp.Or(o.CertFile, s.CertFile), cmp.Or(o.KeyFile, s.KeyFile)
	return s
}

// ApplyServerTLS gives k the settings of a shard and of its hosts. It reads their files, and fails if one cannot be used.
func (c *Config) ApplyServerTLS(k *tlsconf.Keeper, s *Shard) error {
	return errors.Join(k.ApplyHosts(c.HostTLS(s)), k.Apply(c.ServerTLS(s)))
}

// systemAuthorities are the bundles of common systems, which PgBouncer trusts without a server_tls_ca_file.
var systemAuthorities = []string{"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"}

// validateTLS lets the paths of certificates begin at the settings file, reads them, and warns of their dates.
func (r *reader) validateTLS(c *Config) {
	f := &c.Fencepost
	paths := []*string{&f.ClientTLSKeyFile, &f.ClientTLSCertFile, &f.ClientTLSCAFile, &f.ServerTLSKeyFile, &f.ServerTLSCertFile, &f.ServerTLSCAFile,
		&f.ClientTLSCRLFile, &f.ServerTLSCRLFile}
	f.ClientTLSMoreCerts = slices.Clone(f.ClientTLSMoreCerts)
	for i := range f.ClientTLSMoreCerts {
		paths = append(paths, &f.ClientTLSMoreCerts[i])
	}
	for _, s := range c.Shards {
		paths = append(paths, &s.ServerTLSCAFile, &s.ServerTLSCRLFile, &s.ServerTLSCertFile, &s.ServerTLSKeyFile)
		for i := range s.Hosts {
			own := &s.Hosts[i].TLS
			paths = append(paths, &own.CAFile, &own.CRLFile, &own.CertFile, &own.KeyFile)
		}
	}
	for _, p := range c.Peers {
		paths = append(paths, &p.TLSCAFile, &p.TLSCRLFile)
	}
	for _, path := range paths {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(filepath.Dir(r.path), *path)
		}
	}
	if f.LikePgBouncer {
		f.ClientTLSMode = cmp.Or(f.ClientTLSMode, SSLMode(tlsconf.Disable))
	}
	if f.ClientTLSMode == "" && f.ClientTLSCertFile != "" {
		r.warn(`has no effect without client_tls_sslmode: set that to "allow" or "require"`, f.ClientTLSCertFile, "fencepost", "client_tls_cert_file")
	}
	if f.LikePgBouncer && f.ServerTLSCAFile == "" && tlsconf.Mode(f.ServerTLSMode).Verifies() {
		if i := slices.IndexFunc(systemAuthorities, func(path string) bool { return stamp(path) != "" }); i >= 0 {
			f.ServerTLSCAFile = systemAuthorities[i]
			if tlsconf.Mode(f.ServerTLSMode) == tlsconf.VerifyCA {
				r.warn("accepts any public CA's certificate for any name: set server_tls_ca_file, or use verify-full", string(f.ServerTLSMode), "fencepost", "server_tls_sslmode")
			}
		}
	}
	r.validateCertificates(c)
	process := []string{"fencepost"}
	r.warnOfClientCAs(c, r.tryTLS(f.ClientTLS(), tlsconf.Settings.ForClients, "client_tls_", process))
	r.tryTLS(c.ServerTLS(&Shard{}), tlsconf.Settings.ForServers, "server_tls_", process)
	for _, name := range sortedKeys(c.Shards) {
		if s := c.Shards[name]; s.ownTLS() != (OwnTLS{}) {
			r.tryTLS(c.ServerTLS(s), tlsconf.Settings.ForServers, "server_tls_", []string{"shards", name})
		}
		r.tryHosts(c, c.Shards[name])
	}
	for name, p := range byName(c.Peers) {
		r.tryTLS(c.PeerTLS(p), tlsconf.Settings.ForServers, "server_tls_", []string{"peers", name})
	}
}

// tryHosts checks the hosts that have settings of TLS, and that each host can be bound to where that is required.
func (r *reader) tryHosts(c *Config, shard *Shard) {
	for _, h := range shard.Hosts {
		s, k := c.serverTLSWith(shard.ownTLS(), h.TLS), tlsconf.Keeper{Make: tlsconf.Settings.ForServers}
		if network, _ := h.DialAddress(); s.Binding == tlsconf.Require && (s.Mode == tlsconf.Disable || network == "unix") {
			r.problem(h.Addr+` is reached without TLS, which server_channel_binding "require" needs`, nil, "shards", shard.Name, "hosts")
		}
		if !h.hasTLS() {
			continue
		}
		if err := k.Apply(s); err != nil {
			r.problem(h.Addr+": server_tls_"+err.Error(), nil, "shards", shard.Name, "hosts")
		} else if text := tlsconf.Expiry(k.Config(), time.Now()); text != "" && h.TLS.CertFile != "" {
			r.warn(h.Addr+": server_tls_cert_file "+text, nil, "shards", shard.Name, "hosts")
		}
	}
}

// validateCertificates checks that clients can show the certificates that they are asked for.
func (r *reader) validateCertificates(c *Config) {
	f := &c.Fencepost
	why := `must be set: `
	key := "client_tls_ca_file"
	switch {
	case !r.sound("fencepost", "client_tls_sslmode") || !r.sound("fencepost", key):
		return
	case f.ClientTLS().Mode == tlsconf.Disable:
		why, key = `must be set, and not to "disable": `, "client_tls_sslmode"
	case f.ClientTLSCAFile != "":
		return
	}
	if f.AuthType == AuthCert {
		r.problem(why+`auth_type "cert" needs client certificates`, nil, "fencepost", key)
	}
	if c.Rules == nil {
		return
	}
	for _, rule := range c.Rules.All() {
		if rule.ClientCert != "" {
			r.warn(why+rule.At+" needs client certificates, and admits no client", nil, "fencepost", key)
			return
		}
	}
}

// warnOfClientCAs names the CAs whose certificates are refused. A file may serve other purposes too, so a single CA without its issuer
// matters only if clients need certificates.
func (r *reader) warnOfClientCAs(c *Config, files tlsconf.Files) {
	text := tlsconf.MissingRootCAWarning(files)
	if c.RequiresClientCertificates() {
		text = cmp.Or(text, tlsconf.CAWithoutIssuerWarning(files))
	}
	if text != "" {
		r.warn(text, c.Fencepost.ClientTLSCAFile, "fencepost", "client_tls_ca_file")
	}
}

// tryTLS does what will be done with the settings of one side, which are in section. It returns their files, or none after a problem.
func (r *reader) tryTLS(s tlsconf.Settings, build func(tlsconf.Settings, tlsconf.Files) (*tls.Config, error), prefix string, section []string) tlsconf.Files {
	at := func(key string) []string { return append(slices.Clone(section), prefix+key) }
	if !r.sound(at("sslmode")...) {
		return tlsconf.Files{}
	}
	files, err := s.Read()
	var made *tls.Config
	if err == nil {
		made, err = build(s, files)
	}
	var fault *tlsconf.Fault
	if errors.As(err, &fault) {
		if r.has(at(fault.Key)...) || r.sound("fencepost", prefix+fault.Key) { // else it was said of [fencepost]
			r.problem(fault.Err.Error(), r.valueAt(at(fault.Key)), at(fault.Key)...)
		}
		return tlsconf.Files{}
	}
	if text := tlsconf.Expiry(made, time.Now()); text != "" && r.has(at("cert_file")...) {
		r.warn(text, s.CertFile, at("cert_file")...)
	}
	if text := tlsconf.MoreExpiry(files, time.Now()); text != "" {
		r.warn(text, nil, at("more_certs")...)
	}
	if text := tlsconf.CRLWarning(files, time.Now()); text != "" && r.has(at("crl_file")...) {
		r.warn(text, s.CRLFile, at("crl_file")...)
	}
	if section[0] == "fencepost" && prefix == "server_tls_" && s.CAFile != "" && !s.Mode.Verifies() {
		r.warn(`has no effect with server_tls_sslmode "`+string(s.Mode)+`": use verify-ca or verify-full to check the servers' certificates`,
			s.CAFile, at("ca_file")...)
	}
	return files
}

// valueAt is what was written at path; nil if nothing was.
func (r *reader) valueAt(path []string) any {
	var value any = r.file
	for _, key := range path {
		table, _ := value.(map[string]any)
		value = table[key]
	}
	return value
}

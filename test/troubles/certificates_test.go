//go:build linux

package troubles

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"os"
	"time"

	"fencepost/soak/rig/testcert"
)

// issue writes NAME.crt and NAME.key for the host db.test, and ca.crt. edit may be nil.
func (r *run) issue(name string, edit func(*x509.Certificate)) {
	ca := testcert.New(r.t)
	pair := ca.Issue(hostName, edit)
	for from, to := range map[string]string{pair.Cert: name + ".crt", pair.Key: name + ".key", ca.CA: "ca.crt"} {
		text, err := os.ReadFile(from)
		r.must(err)
		r.write(to, string(text))
	}
	r.must(os.Chown(r.path(name+".key"), r.uid, r.uid))
	r.must(os.Chmod(r.path(name+".key"), 0o600))
}

// validFrom moves a certificate in time. To the pooler this is the same as a wrong clock.
func validFrom(fromNow time.Duration) func(*x509.Certificate) {
	return func(c *x509.Certificate) {
		c.NotBefore = time.Now().Add(fromNow)
		c.NotAfter = c.NotBefore.Add(24 * time.Hour)
	}
}

// negateSerial edits a certificate, because Go does not issue such a one. Its signature no longer fits, which only verification notices.
func (r *run) negateSerial(file string) {
	text, err := os.ReadFile(r.path(file))
	r.must(err)
	block, _ := pem.Decode(text)
	cert, err := x509.ParseCertificate(block.Bytes)
	r.must(err)
	block.Bytes[bytes.Index(block.Bytes, cert.SerialNumber.Bytes())] |= 0x80
	r.write(file, string(pem.EncodeToMemory(block)))
}

// serverWithTLS starts a server that has server.crt, and rejects connections without TLS.
func (r *run) serverWithTLS() {
	conf := map[string]string{"ssl": "on", "ssl_cert_file": r.path("server.crt"), "ssl_key_file": r.path("server.key")}
	r.ownServer(conf, "hostnossl all all 127.0.0.1/32 reject")
}

// requireClientTLS has the pooler show pooler.crt to its clients.
func (r *run) requireClientTLS(edit func(*x509.Certificate)) {
	r.issue("pooler", edit)
	r.set("client_tls_sslmode", "require")
	r.set("client_tls_cert_file", r.path("pooler.crt"))
	r.set("client_tls_key_file", r.path("pooler.key"))
}

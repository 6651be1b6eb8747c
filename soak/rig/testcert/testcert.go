// Package testcert makes authorities and certificates for tests and benchmarks.
package testcert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"fencepost/soak/rig/try"
)

// Owner is a test, or a run that has a folder and an end like one.
type Owner interface {
	TempDir() string
	Fatal(args ...any)
}

// Folder is an Owner outside of tests. Its failures end at try.Catch.
type Folder string

// TempDir implements Owner.
func (f Folder) TempDir() string { return string(f) }

// Fatal implements Owner.
func (Folder) Fatal(args ...any) { try.To(errors.New(fmt.Sprint(args...))) }

// Authority signs certificates. CA is its own, a file.
type Authority struct {
	t    Owner
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	CA   string
	Pool *x509.CertPool
}

// Pair is a certificate and its key: files.
type Pair struct{ Cert, Key string }

// New makes an authority whose files are in the owner's folder.
func New(t Owner) *Authority { return NewConstrained(t) }

// NewConstrained makes an authority that may certify only host names in these domains, or any name if there is no domain.
func NewConstrained(t Owner, domains ...string) *Authority {
	a := &Authority{t: t, dir: t.TempDir(), Pool: x509.NewCertPool()}
	a.must(os.Chmod(a.dir, 0o755)) // a server runs as another user
	about := &x509.Certificate{Subject: pkix.Name{CommonName: "test authority"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign}
	about.PermittedDNSDomains = domains
	pair := a.issue("ca", about)
	a.CA = pair.Cert
	a.Pool.AddCert(a.cert)
	return a
}

// Issue makes a certificate for a name, which is its common name and a host name; 127.0.0.1 is in it too. Edit may change it; nil: nothing.
// The same file names are written again for the same name.
func (a *Authority) Issue(name string, edit func(*x509.Certificate)) Pair {
	about := &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	if edit != nil {
		edit(about)
	}
	return a.issue(name, about)
}

// Revoke writes the list of all certificates that the authority has revoked, these and none before, and returns its file. Next is when it runs out.
func (a *Authority) Revoke(next time.Time, pairs ...Pair) string {
	list := &x509.RevocationList{Number: big.NewInt(time.Now().UnixNano()), ThisUpdate: time.Now().Add(-time.Hour), NextUpdate: next}
	for _, p := range pairs {
		text, err := os.ReadFile(p.Cert)
		a.must(err)
		block, _ := pem.Decode(text)
		c, err := x509.ParseCertificate(block.Bytes)
		a.must(err)
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, a.cert, a.key)
	a.must(err)
	return a.write("ca.crl", "X509 CRL", der, 0o644)
}

func (a *Authority) issue(name string, about *x509.Certificate) Pair {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	a.must(err)
	about.SerialNumber = big.NewInt(time.Now().UnixNano())
	if about.NotAfter.IsZero() {
		about.NotBefore, about.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	}
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = about, key
	}
	der, err := x509.CreateCertificate(rand.Reader, about, parent, &key.PublicKey, signer)
	a.must(err)
	if a.cert == nil {
		a.cert, err = x509.ParseCertificate(der)
		a.must(err)
		a.key = key
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	a.must(err)
	return Pair{Cert: a.write(name+".crt", "CERTIFICATE", der, 0o644), Key: a.write(name+".key", "PRIVATE KEY", private, 0o600)}
}

func (a *Authority) write(name, kind string, der []byte, mode os.FileMode) string {
	path := filepath.Join(a.dir, name)
	a.must(os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), mode))
	return path
}

func (a *Authority) must(err error) {
	if err != nil {
		a.t.Fatal(err)
	}
}

package tlsconf

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"maps"
	"slices"
	"sync"
	"weak"
)

// Bundle is the contents of a CA file.
type Bundle struct {
	certificates              []*x509.Certificate // in the order of the file
	all, roots, intermediates *x509.CertPool
	lists                     [][]byte // CRLs in DER form
}

// bundles are the CA files that are in use, by their contents. A system's bundle takes most of a megabyte, and hundreds of hosts may
// name the same one.
var bundles = struct {
	sync.Mutex // guards parsed; nothing else is locked while it is held
	parsed     map[string]weak.Pointer[Bundle]
}{parsed: map[string]weak.Pointer[Bundle]{}}

// readBundle returns the CAs in a file. Files with the same contents give the same bundle for as long as somebody holds it, so the caller
// must not change it.
func readBundle(path string) (*Bundle, error) {
	text, err := readText(path)
	if err != nil {
		return nil, err
	}
	bundles.Lock()
	defer bundles.Unlock()
	if bundle := bundles.parsed[string(text)].Value(); bundle != nil {
		return bundle, nil
	}
	if err := checkPEM(text); err != nil {
		return nil, err
	}
	bundle := parseBundle(text)
	if len(bundle.certificates) == 0 {
		return nil, errors.New("holds no certificate in PEM form")
	}
	maps.DeleteFunc(bundles.parsed, func(_ string, p weak.Pointer[Bundle]) bool { return p.Value() == nil })
	bundles.parsed[string(text)] = weak.Make(bundle)
	return bundle, nil
}

func parseBundle(text []byte) *Bundle {
	b := &Bundle{all: x509.NewCertPool(), roots: x509.NewCertPool(), intermediates: x509.NewCertPool(), lists: pemBlocks(text, listLabel)}
	for _, der := range pemBlocks(text, certificateLabels...) {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			continue // One unusual CA must not make a system's bundle useless.
		}
		b.certificates = append(b.certificates, c)
		b.all.AddCert(c)
		if isRoot(c) {
			b.roots.AddCert(c)
		} else {
			b.intermediates.AddCert(c)
		}
	}
	return b
}

const listLabel = "X509 CRL"

var certificateLabels = []string{"CERTIFICATE", "X509 CERTIFICATE"}

// pemBlocks returns the contents of the blocks that have one of these labels.
func pemBlocks(text []byte, labels ...string) (all [][]byte) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if slices.Contains(labels, block.Type) {
			all = append(all, block.Bytes)
		}
	}
	return all
}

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

// CABundle is the contents of a CA file.
type CABundle struct {
	certificates              []*x509.Certificate // in the order of the file
	all, roots, intermediates *x509.CertPool
	crls                      [][]byte // CRLs in DER form
}

// bundleCache has the parsed CA files that are in use, keyed by their contents. A system's bundle takes most of a megabyte, and hundreds of
// hosts may name the same file.
var bundleCache = struct {
	sync.Mutex // guards parsed; nothing else is locked while it is held
	parsed     map[string]weak.Pointer[CABundle]
}{parsed: map[string]weak.Pointer[CABundle]{}}

// readBundle returns the CAs in a file. Files with the same contents share one bundle for as long as it is referenced, so the caller must
// not change the bundle.
func readBundle(path string) (*CABundle, error) {
	text, err := readPathList(path, hashedCAName)
	if err != nil {
		return nil, err
	}
	bundleCache.Lock()
	defer bundleCache.Unlock()
	if bundle := bundleCache.parsed[string(text)].Value(); bundle != nil {
		return bundle, nil
	}
	if err := checkPEM(text); err != nil {
		return nil, err
	}
	bundle := parseBundle(text)
	if len(bundle.certificates) == 0 {
		return nil, errors.New("holds no certificate in PEM form")
	}
	maps.DeleteFunc(bundleCache.parsed, func(_ string, p weak.Pointer[CABundle]) bool { return p.Value() == nil })
	bundleCache.parsed[string(text)] = weak.Make(bundle)
	return bundle, nil
}

func parseBundle(text []byte) *CABundle {
	b := &CABundle{all: x509.NewCertPool(), roots: x509.NewCertPool(), intermediates: x509.NewCertPool(), crls: pemBlocks(text, crlPEMLabel)}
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

const crlPEMLabel = "X509 CRL"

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

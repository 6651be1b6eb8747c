package tlsconf

import (
	"crypto/x509"
	"errors"
	"maps"
	"sync"
	"weak"
)

// bundles are the CA files that are in use, by their contents. A system's bundle takes most of a megabyte, and hundreds of hosts may
// name the same one.
var bundles = struct {
	sync.Mutex // guards parsed; nothing else is locked while it is held
	parsed     map[string]weak.Pointer[x509.CertPool]
}{parsed: map[string]weak.Pointer[x509.CertPool]{}}

// readBundle returns the CAs in a file. Files with the same contents give the same pool for as long as somebody holds it, so the caller
// must not change it.
func readBundle(path string) (*x509.CertPool, error) {
	text, err := readText(path)
	if err != nil {
		return nil, err
	}
	bundles.Lock()
	defer bundles.Unlock()
	if pool := bundles.parsed[string(text)].Value(); pool != nil {
		return pool, nil
	}
	if err := checkPEM(text); err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, errors.New("holds no certificate in PEM form")
	}
	maps.DeleteFunc(bundles.parsed, func(_ string, p weak.Pointer[x509.CertPool]) bool { return p.Value() == nil })
	bundles.parsed[string(text)] = weak.Make(pool)
	return pool, nil
}

package tlsconf

import (
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"
)

// Expires is when the first of the certificates that this side shows runs out, its chains and its hosts' included; zero if it shows none.
func (k *Keeper) Expires() time.Time {
	var first time.Time
	if t := k.expires.Load(); t != nil {
		first = *t
	}
	for _, own := range k.Hosts() {
		first = earlier(first, own.Expires())
	}
	return first
}

func (f Files) expires() (first time.Time) {
	for _, c := range slices.Concat(f.Chains()...) {
		first = earlier(first, c.NotAfter)
	}
	return first
}

// Chains returns each certificate that this side shows, followed by its CAs. No chain is empty.
func (f Files) Chains() (chains [][]*x509.Certificate) {
	for _, text := range append([]string{f.Cert}, split(f.More)...) {
		var chain []*x509.Certificate
		for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
			if c, err := x509.ParseCertificate(block.Bytes); err == nil {
				chain = append(chain, c)
			}
		}
		if chain != nil {
			chains = append(chains, chain)
		}
	}
	return chains
}

// earlier takes zero for never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

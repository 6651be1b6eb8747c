package tlsconf

import (
	"crypto/x509"
	"encoding/pem"
	"strings"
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
	text := f.Cert + "\n" + strings.ReplaceAll(f.More, separator, "\n")
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			first = earlier(first, c.NotAfter)
		}
	}
	return first
}

// earlier takes zero for never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

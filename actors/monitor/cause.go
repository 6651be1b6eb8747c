package monitor

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"fencepost/internal/safetext"
	"fencepost/internal/tlsconf"
)

// Cause says why a probe has failed where neither its Kind nor a SQLSTATE does. It is for people: no election depends on it.
type Cause string

// The causes. The empty one stands for all others.
const (
	CertificateExpired     Cause = "certificate expired"
	CertificateNotYetValid Cause = "certificate not yet valid"
	UnknownCA              Cause = "unknown CA"
	WrongName              Cause = "wrong name"
	CertificateInvalid     Cause = "certificate invalid"
	TLSNotOffered          Cause = "TLS not offered"
	TLSRefused             Cause = "TLS refused"
	NoAddress              Cause = "no address"
)

// IsTLS reports whether a server has answered, and TLS with it has failed.
func (c Cause) IsTLS() bool { return c != "" && c != NoAddress }

// CauseOf classifies the error of a probe, which may be nil.
func CauseOf(err error, now time.Time) Cause {
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	isOutOfDate := isInvalid && invalid.Reason == x509.Expired
	switch reason := tlsconf.ReasonOf(err); {
	case isOutOfDate && now.Before(invalid.Cert.NotBefore):
		return CertificateNotYetValid
	case isOutOfDate:
		return CertificateExpired
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return UnknownCA
	case errors.As(err, new(x509.HostnameError)):
		return WrongName
	case reason == tlsconf.Certificate, reason == tlsconf.Revoked:
		return CertificateInvalid
	case errors.Is(err, tlsconf.ErrRefused):
		return TLSNotOffered
	case reason == tlsconf.Alert, reason == tlsconf.Protocol && tlsconf.IsHandshakeError(err):
		return TLSRefused
	case errors.As(err, new(*net.DNSError)):
		return NoAddress
	}
	return ""
}

// Gist is the text of a probe's error without what the driver and the libraries have put around it. It is short, and safe to print.
func Gist(text string) string {
	for _, wrapper := range []string{"FATAL: ", "dial error: ", "failed to receive message: ", "failed to verify certificate: ", "x509: "} {
		if _, inner, found := strings.Cut(text, wrapper); found {
			text = inner
		}
	}
	text, _, _ = strings.Cut(text, " (SQLSTATE ")
	return safetext.Line(fmt.Sprintf("%.300s", text))
}

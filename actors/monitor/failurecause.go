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

// FailureCause says why a probe has failed, in cases where neither its Kind nor a SQLSTATE explains it. It is only shown to people: no
// election depends on it.
type FailureCause string

// The known causes. The empty string stands for every other cause.
const (
	CertificateExpired      FailureCause = "certificate expired"
	CertificateNotYetValid  FailureCause = "certificate not yet valid"
	UnknownCA               FailureCause = "unknown CA"
	CertificateNameMismatch FailureCause = "wrong name"
	CertificateInvalid      FailureCause = "certificate invalid"
	TLSNotOffered           FailureCause = "TLS not offered"
	TLSRefused              FailureCause = "TLS refused"
	DNSLookupFailed         FailureCause = "no address"
)

// IsTLS reports whether a server has answered, and TLS with it has failed.
func (c FailureCause) IsTLS() bool { return c != "" && c != DNSLookupFailed }

// ClassifyFailure classifies the error of a probe, which may be nil.
func ClassifyFailure(err error, now time.Time) FailureCause {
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
		return CertificateNameMismatch
	case reason == tlsconf.Certificate, reason == tlsconf.Revoked:
		return CertificateInvalid
	case errors.Is(err, tlsconf.ErrRefused):
		return TLSNotOffered
	case reason == tlsconf.Alert, reason == tlsconf.Protocol && tlsconf.IsHandshakeError(err):
		return TLSRefused
	case errors.As(err, new(*net.DNSError)):
		return DNSLookupFailed
	}
	return ""
}

// ShortErrorText returns the text of a probe's error without the prefixes and suffixes that the driver and the libraries have added. The
// result is short, and safe to print.
func ShortErrorText(text string) string {
	for _, wrapper := range []string{"FATAL: ", "dial error: ", "failed to receive message: ", "failed to verify certificate: ", "x509: "} {
		if _, inner, found := strings.Cut(text, wrapper); found {
			text = inner
		}
	}
	text, _, _ = strings.Cut(text, " (SQLSTATE ")
	return safetext.SanitizeLine(fmt.Sprintf("%.300s", text))
}

package tlsconf

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
)

// Reason is why a handshake failed.
type Reason int

// The reasons.
const (
	None        Reason = iota // it succeeded
	Timeout                   // it did not end in time
	Closed                    // the peer left
	Revoked                   // by a list of revoked certificates
	Certificate               // the peer's is not valid, or of an authority that we do not know
	Alert                     // the peer refused: our certificate, for one
	Protocol                  // all else: no common version, cipher or protocol, or no TLS at all
	reasons
)

// String is the word in metrics.
func (r Reason) String() string {
	return [...]string{"", "timeout", "closed", "revoked", "certificate", "alert", "protocol"}[r]
}

// ReasonOf sorts the outcome of a handshake.
func ReasonOf(err error) Reason {
	var op *net.OpError
	var invalid *tls.CertificateVerificationError
	switch {
	case err == nil:
		return None
	case errors.As(err, new(*RevocationCheckError)):
		return Revoked
	case errors.As(err, &invalid), errors.As(err, new(x509.UnknownAuthorityError)), errors.As(err, new(x509.HostnameError)), errors.As(err, new(x509.CertificateInvalidError)):
		return Certificate
	case errors.As(err, &op) && op.Op == "remote error":
		return Alert
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &op) && op.Timeout():
		return Timeout
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE), errors.Is(err, context.Canceled):
		return Closed
	}
	return Protocol
}

// Counts are handshakes by their outcome, since the process started.
type Counts [reasons]uint64

// Done counts a handshake.
func (k *Keeper) Done(r Reason) { cmp.Or(k.shard, k).counts[r].Add(1) }

// Counts returns how many there were.
func (k *Keeper) Counts() (c Counts) {
	for i := range c {
		c[i] = k.counts[i].Load()
	}
	return c
}

type counters [reasons]atomic.Uint64

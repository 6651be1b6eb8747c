package tlsconf

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// ForServers is what we are to servers as a client, but for the server's name; nil with the mode disable. Below verify-ca their
// certificates are not looked at, as in PgBouncer. Errors are *Fault.
func (s Settings) ForServers(f Files) (*tls.Config, error) {
	c, authorities, err := s.base(f)
	switch {
	case err != nil || s.Mode == Disable:
		return nil, err
	case s.Mode.Verifies() && authorities == nil:
		return nil, &Fault{"ca_file", fmt.Errorf("must be set: sslmode %q asks servers for a certificate signed by a CA listed there", s.Mode)}
	}
	revoked, err := parseCRLSet(f)
	if err != nil {
		return nil, &Fault{"crl_file", err}
	}
	c.InsecureSkipVerify = s.Mode != VerifyFull
	if s.Mode.Verifies() {
		c.RootCAs = authorities.all
		c.VerifyConnection = verifier{authorities, revoked, &serverPurpose}.verify
	}
	return c, nil
}

// ErrRefused says that a server does not speak TLS. libpq's text.
var ErrRefused = errors.New("server does not support SSL, but SSL was required")

// handshakeError is a TLS handshake with a server that failed.
type handshakeError struct{ error }

func (e handshakeError) Unwrap() error { return e.error }

// IsHandshakeError reports whether a server has agreed to TLS, and the handshake has then failed.
func IsHandshakeError(err error) bool { return errors.As(err, new(handshakeError)) }

// Secured reports whether a connection that Secure returned speaks TLS.
func Secured(nc net.Conn) bool {
	_, ok := nc.(*tls.Conn)
	return ok
}

// Mode returns the mode of the settings in force. A nil Keeper has the mode disable.
func (k *Keeper) Mode() Mode {
	if k == nil {
		return Disable
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.settings.Mode
}

// Login runs login with the mode in which it should connect, and where libpq would try again with TLS instead of without, or without
// instead of with it, once more: after a handshake that failed, and where the server's pg_hba.conf wants it otherwise. k may be nil.
func (k *Keeper) Login(login func(Mode) error) error {
	mode, other := k.Mode(), Disable
	switch mode {
	case Allow:
		mode, other = Disable, Require
	case Prefer:
	default:
		return login(mode)
	}
	err := login(mode)
	var answer interface{ SQLState() string }
	// In TLS 1.3 a server refuses a missing certificate by an alert, after the handshake has ended here.
	handshakeFailed := IsHandshakeError(err) || ReasonOf(err) == Alert
	if handshakeFailed || errors.As(err, &answer) && answer.SQLState() == pgerr.InvalidAuthorization {
		again := login(other)
		if again == nil && handshakeFailed && k.FellBack != nil {
			k.FellBack(err)
		}
		// A server that takes this kind of connection has the better reason: a wrong password, a missing database.
		if again == nil || errors.As(again, &answer) && answer.SQLState() != pgerr.InvalidAuthorization {
			return again
		}
	}
	return err
}

// Answers is where a login writes what it proves itself with: w, wrapped where channel binding is disabled or
// required. k may be nil.
func (k *Keeper) Answers(w io.Writer) io.Writer {
	if k == nil {
		return w
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.settings.Binding == Disable {
		return struct{ io.Writer }{w}
	}
	if k.settings.Binding == Require {
		return bound{w}
	}
	return w
}

// bound is a connection on which a login has to use channel binding.
type bound struct{ io.Writer }

// RequiresBinding marks the connection for auth.Credentials.Login.
func (bound) RequiresBinding() {}

// ConnectionState is empty for a plain connection.
func (b bound) ConnectionState() tls.ConnectionState {
	if tc, ok := b.Writer.(*tls.Conn); ok {
		return tc.ConnectionState()
	}
	return tls.ConnectionState{}
}

// ForHost returns a copy of the result of ForServers for the server with the given name.
func ForHost(cfg *tls.Config, host string) *tls.Config {
	cfg = cfg.Clone()
	if !cfg.InsecureSkipVerify {
		installLibpqHostnameCheck(cfg, host)
	}
	cfg.ServerName = host
	return cfg
}

// Secure asks the server at the other end of nc, which has just been connected, for TLS, and shakes hands. host is its name in the settings.
// With prefer it returns nc if the server declines; Unix sockets stay plain. It blocks until ctx ends. With an error nc must be closed.
func (k *Keeper) Secure(ctx context.Context, nc net.Conn, host string, mode Mode) (net.Conn, error) {
	if k == nil || mode == Disable || nc.RemoteAddr().Network() == "unix" {
		return nc, nil
	}
	cfg := k.Config()
	if cfg == nil {
		return nil, errors.New("the TLS settings for this host changed while connecting")
	}
	cfg = ForHost(cfg, host)
	interrupted := guard.AfterContextDone(ctx, guard.LogOnly, func() { _ = nc.SetDeadline(time.Unix(1, 0)) })
	defer interrupted()
	answer := [1]byte{}
	if _, err := nc.Write(wire.AppendSSLRequest(nil)); err != nil {
		return nil, fmt.Errorf("ask for TLS: %w", err)
	}
	if _, err := nc.Read(answer[:]); err != nil {
		return nil, fmt.Errorf("ask for TLS: %w", err)
	}
	switch {
	case answer[0] == wire.EncryptionRefused && !mode.Requires():
		return nc, ctx.Err()
	case answer[0] == wire.EncryptionRefused:
		return nil, ErrRefused
	case answer[0] != wire.EncryptionAccepted:
		return nil, fmt.Errorf("ask for TLS: the server answers %q", answer[0])
	}
	tc := tls.Client(nc, cfg)
	err := tc.HandshakeContext(ctx)
	k.Done(ReasonOf(err))
	if err != nil {
		return nil, handshakeError{fmt.Errorf("TLS handshake: %w", err)}
	}
	return tc, nil
}

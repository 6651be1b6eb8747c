package web

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"fencepost/internal/auth/hba"
	"fencepost/internal/config"
	"fencepost/internal/tlsconf"
)

// This file checks the login of a request (decision 0135).

// hasOwnLogin reports whether the settings give the HTTP server a password or certificates of its own. They then replace the passwords of
// the console's users, and protect /metrics too.
func hasOwnLogin(f *config.Fencepost) bool { return f.AdminHTTPCert || f.AdminHTTPPassword.IsSet() }

// checkLogin returns 200 if the request has a valid login under the present settings, 401 if a password could still give it one, and
// otherwise 403. It may hash a password, which takes milliseconds.
func (s *Server) checkLogin(r *http.Request) int {
	f := &s.ops.Config().Fencepost
	if !hasOwnLogin(f) {
		return s.checkConsoleLogin(r)
	}
	c := connOf(r)
	if c.isSecure() && f.AdminHTTPCert {
		if s.closeIfTLSChanged(c) {
			return http.StatusForbidden
		}
		if certificate := c.verifiedCertificate(); certificate != nil && isConsoleUser(f, tlsconf.CommonName(certificate)) {
			return http.StatusOK
		}
	}
	if !f.AdminHTTPPassword.IsSet() || lacksRequiredTLS(f, r) { // No browser is to ask for a password then.
		return http.StatusForbidden
	}
	_, password, _ := r.BasicAuth()
	given := sha256.Sum256([]byte(password))
	for _, valid := range []string{f.AdminHTTPPassword.Reveal(), f.AdminHTTPPassword.Old()} {
		if sum := sha256.Sum256([]byte(valid)); valid != "" && subtle.ConstantTimeCompare(sum[:], given[:]) == 1 {
			return http.StatusOK
		}
	}
	return http.StatusUnauthorized
}

var (
	errNotConsoleUser = errors.New("the user is in neither admin_users nor stats_users")
	errAddressUnknown = errors.New("the request comes from a load balancer, so the HBA rules cannot be checked; set admin_http_password")
)

// checkConsoleLogin is checkLogin for the name and password of a console user.
func (s *Server) checkConsoleLogin(r *http.Request) int {
	cfg, c := s.ops.Config(), connOf(r)
	peer, _ := netip.ParseAddrPort(r.RemoteAddr) // Package http wrote it.
	from := peer.Addr().Unmap()

	// The console never lets this password cross a network in clear text, so no browser is asked to send it that way.
	crossesNetwork := !from.IsLoopback() || hasProxyHeader(r)
	if lacksRequiredTLS(&cfg.Fencepost, r) || crossesNetwork && !c.isSecure() {
		return http.StatusForbidden
	}
	user, password, isGiven := r.BasicAuth()
	if !isGiven {
		return http.StatusUnauthorized
	}
	if c.isSecure() && s.closeIfTLSChanged(c) {
		return http.StatusForbidden
	}

	// The password is checked first and for every name, so that the time of the answer does not show who may log in.
	client := hba.Client{User: user, Database: "fencepost", Alias: "pgbouncer", Addr: from, TLS: c.isSecure()}
	refusal := s.ClientPolicy().CheckCleartextLogin(client, c.verifiedCertificate(), password)
	switch {
	case !isConsoleUser(&cfg.Fencepost, user):
		refusal = errNotConsoleUser
	case cfg.Rules != nil && cfg.ExpectsProxyHeaderFrom(from):
		refusal = errAddressUnknown
	case refusal == nil:
		return http.StatusOK
	}
	if count, due := s.refusedLogins.ShouldLog(time.Now()); due { // The name is left out, because it may be a misplaced password.
		s.log.Info().Stringer("addr", peer).Int("count", count).Err(refusal).Msg("http login refused")
	}
	return http.StatusUnauthorized
}

func isConsoleUser(f *config.Fencepost, name string) bool {
	return slices.Contains(f.AdminUsers, name) || slices.Contains(f.StatsUsers, name)
}

func lacksRequiredTLS(f *config.Fencepost, r *http.Request) bool {
	return tlsconf.Mode(f.ClientTLSMode).Requires() && !connOf(r).isSecure()
}

// closeIfTLSChanged makes a client shake hands again if the TLS settings have changed, because its certificate may be revoked by now.
func (s *Server) closeIfTLSChanged(c *eitherConn) (isClosed bool) {
	if c.config == s.TLS.Config() {
		return false
	}
	_ = c.Close() // The request is refused either way.
	return true
}

// isSecure reports whether the connection uses TLS. c may be nil.
func (c *eitherConn) isSecure() bool { return c != nil && c.secure != nil }

// verifiedCertificate returns the client's certificate, or nil if it has no valid one. c may be nil.
func (c *eitherConn) verifiedCertificate() *x509.Certificate {
	if !c.isSecure() {
		return nil
	}
	if chains := c.secure.ConnectionState().VerifiedChains; len(chains) > 0 {
		return chains[0][0]
	}
	return nil
}

type loggedInKey struct{}

func markLoggedIn(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), loggedInKey{}, true))
}

// isLoggedIn reports whether Server.guard has accepted the request's login. Only such a request may see statements, client addresses and
// error texts.
func isLoggedIn(r *http.Request) bool { return r.Context().Value(loggedInKey{}) != nil }

// returnToHomePage serves /login. Server.guard has made the browser ask for a password, which the browser now sends with every request.
func returnToHomePage(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Location", "./") // http.Redirect would make the path absolute, and so drop a reverse proxy's prefix.
	w.WriteHeader(http.StatusSeeOther)
}

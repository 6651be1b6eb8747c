// Package ldapauth checks passwords at LDAP servers, as PostgreSQL's method ldap does.
package ldapauth

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"fencepost/internal/auth/hba"
	"fencepost/internal/dns"
	"fencepost/internal/guard"
	"fencepost/internal/textfile"
)

const (
	// nextServerDelay is how long a server is tried alone. After that, the next server is tried in parallel.
	nextServerDelay = 3 * time.Second
	// maxConcurrentChecks is how many password checks may run at a time.
	maxConcurrentChecks = 32
)

var checkSlots = make(chan struct{}, maxConcurrentChecks)

// Errors that reject a login, as opposed to a check that could not be completed.
var (
	ErrEmptyPassword = errors.New("empty password") // LDAP servers treat an empty password as an anonymous bind.
	errUserNotFound  = errors.New("the search for the user finds no entry")
	errAmbiguousUser = errors.New("the search for the user finds more than one entry")
)

var (
	errBusy          = errors.New("too many LDAP logins at once: this one could not start in time")
	errServerTimeout = errors.New("the LDAP server did not answer in time")
	errSlowStartTLS  = errors.New("StartTLS did not finish in time")
)

// CheckPassword returns nil if the directory accepts the user's password. It blocks until the result is known, or until ctx ends.
func CheckPassword(ctx context.Context, o *hba.LDAP, user, password string) error {
	if password == "" {
		return ErrEmptyPassword
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	select {
	case checkSlots <- struct{}{}:
		defer func() { <-checkSlots }()
	case <-ctx.Done():
		return errBusy
	}
	c, err := connect(ctx, o)
	if err != nil {
		return err
	}
	defer c.Close()
	err = bind(c, o, user, password)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", errServerTimeout, err)
	}
	return err
}

// bind logs in as the user.
func bind(c *ldap.Conn, o *hba.LDAP, user, password string) (err error) {
	dn := o.Prefix + escapeUserForDN(o, user) + o.Suffix
	if o.BaseDN != "" {
		if dn, err = searchUserDN(c, o, user); err != nil {
			return err
		}
	}
	if err := c.Bind(dn, password); err != nil {
		return fmt.Errorf("bind as %q: %w", dn, err)
	}
	return nil
}

// escapeUserForDN escapes a user name if it becomes part of a distinguished name. Other forms of bind name, such as user@domain, get the
// user name unchanged.
func escapeUserForDN(o *hba.LDAP, user string) string {
	if strings.Contains(o.Prefix, "=") {
		return ldap.EscapeDN(user)
	}
	return user
}

// connect tries the servers in order. The connection closes when ctx ends.
func connect(ctx context.Context, o *hba.LDAP) (c *ldap.Conn, err error) {
	all, err := serverAddresses(ctx, o, net.DefaultResolver)
	if err == nil {
		connector := dns.Connector[*ldap.Conn]{
			Open: func(attempt context.Context, address string) (*ldap.Conn, error) {
				return dialServer(ctx, attempt, o, address)
			},
			Close:         func(c *ldap.Conn) { c.Close() },
			FallbackDelay: nextServerDelay,
		}
		c, err = connector.ConnectToAny(ctx, all)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to the LDAP server: %w", err)
	}
	return c, nil
}

// resolver looks up SRV records.
type resolver interface {
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
}

// serverAddresses returns "host:port" for each server in o. If o names no server, it looks up the SRV records of the base DN's domain. It
// fails if there are none.
func serverAddresses(ctx context.Context, o *hba.LDAP, r resolver) (all []string, _ error) {
	for _, host := range o.Servers {
		all = append(all, net.JoinHostPort(host, strconv.Itoa(o.Port)))
	}
	if len(all) > 0 {
		return all, nil
	}
	_, records, err := r.LookupSRV(ctx, "ldap", "tcp", o.Domain()+".")
	if len(records) == 0 {
		return nil, cmp.Or(err, errors.New("DNS lists none: set ldapserver"))
	}
	for _, record := range records {
		all = append(all, net.JoinHostPort(record.Target, strconv.Itoa(int(record.Port))))
	}
	return all, nil
}

// dialServer connects to one server, and gives up when the context attempt ends. The socket closes when ctx ends, which also aborts any
// request on it.
func dialServer(ctx, attempt context.Context, o *hba.LDAP, address string) (*ldap.Conn, error) {
	host, _, _ := net.SplitHostPort(address) // serverAddresses built the address, so it is valid.
	secure, err := tlsConfigFor(host)
	if err != nil {
		return nil, err
	}
	raw, err := dns.Dial(attempt, "tcp", address)
	if err != nil {
		return nil, err
	}
	guard.AfterContextDone(ctx, guard.LogOnly, func() { raw.Close() })
	socket := raw
	if o.Secure {
		secured := tls.Client(raw, secure)
		if err := secured.HandshakeContext(attempt); err != nil {
			raw.Close()
			return nil, err
		}
		socket = secured
	}
	c := ldap.NewConn(socket, o.Secure)
	c.Start()
	if o.StartTLS {
		if err := startTLS(attempt, c, socket, secure); err != nil {
			c.Close()
			return nil, err
		}
	}
	return c, nil
}

// startTLS upgrades c to TLS. If ctx ends first, it closes the socket and fails.
func startTLS(ctx context.Context, c *ldap.Conn, socket net.Conn, secure *tls.Config) error {
	stopWatching := guard.AfterContextDone(ctx, guard.LogOnly, func() { socket.Close() })
	err := c.StartTLS(secure)
	wasInTime := stopWatching()
	if !wasInTime {
		return errSlowStartTLS
	}
	return err
}

// tlsConfigFor returns the TLS configuration for an LDAP server. It trusts the system's certificate authorities, and also those in the file
// that LDAPTLS_CACERT names, as OpenLDAP's library does.
func tlsConfigFor(host string) (*tls.Config, error) {
	c := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	path := os.Getenv("LDAPTLS_CACERT")
	if path == "" {
		return c, nil
	}
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("LDAPTLS_CACERT: %w", err)
	}
	c.RootCAs, err = x509.SystemCertPool()
	if err != nil {
		c.RootCAs = x509.NewCertPool()
	}
	if !c.RootCAs.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("LDAPTLS_CACERT: %s holds no certificate", path)
	}
	return c, nil
}

var scopes = map[string]int{"base": ldap.ScopeBaseObject, "one": ldap.ScopeSingleLevel, "sub": ldap.ScopeWholeSubtree}

// searchUserDN searches the directory for the user's entry, and returns its distinguished name. It fails unless exactly one entry matches.
func searchUserDN(c *ldap.Conn, o *hba.LDAP, user string) (dn string, err error) {
	if o.BindDN != "" {
		// Without ldapbindpasswd, the directory decides whether a bind with only a name may search, as with PostgreSQL.
		if _, err := c.SimpleBind(&ldap.SimpleBindRequest{Username: o.BindDN, Password: o.BindPassword, AllowEmptyPassword: true}); err != nil {
			return "", fmt.Errorf("bind as ldapbinddn %q: %w", o.BindDN, err)
		}
	}
	filter := strings.ReplaceAll(o.Filter, "$username", ldap.EscapeFilter(user))
	found, err := c.Search(ldap.NewSearchRequest(o.BaseDN, scopes[o.Scope], ldap.NeverDerefAliases, 2, 0, false, filter, []string{"1.1"}, nil))
	switch {
	case ldap.IsErrorWithCode(err, ldap.LDAPResultSizeLimitExceeded):
		return "", errAmbiguousUser
	case err != nil:
		return "", fmt.Errorf("search for %s below %q: %w", filter, o.BaseDN, err)
	case len(found.Entries) == 0:
		return "", errUserNotFound
	case len(found.Entries) > 1:
		return "", errAmbiguousUser
	}
	return found.Entries[0].DN, nil
}

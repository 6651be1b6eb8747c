// Package directory checks passwords at LDAP servers, as PostgreSQL's method ldap does.
package directory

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
	// headStart is how long a server is tried alone. After that, the next one is tried beside it.
	headStart = 3 * time.Second
	// atOnce is how many checks there may be at a time.
	atOnce = 32
)

var turns = make(chan struct{}, atOnce)

// Errors of a check that was answered.
var (
	ErrEmpty   = errors.New("empty password") // which servers take for a wish to stay anonymous
	errNobody  = errors.New("the search for the user finds no entry")
	errSeveral = errors.New("the search for the user finds more than one entry")
)

var (
	errBusy         = errors.New("too many LDAP logins at once: this one could not start in time")
	errSilent       = errors.New("the LDAP server did not answer in time")
	errSlowStartTLS = errors.New("StartTLS did not finish in time")
)

// Check returns nil if the directory takes the user's password. It blocks until that is known, or ctx ends.
func Check(ctx context.Context, o *hba.LDAP, user, password string) error {
	if password == "" {
		return ErrEmpty
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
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
		return fmt.Errorf("%w: %w", errSilent, err)
	}
	return err
}

// bind logs in as the user.
func bind(c *ldap.Conn, o *hba.LDAP, user, password string) (err error) {
	dn := o.Prefix + name(o, user) + o.Suffix
	if o.BaseDN != "" {
		if dn, err = find(c, o, user); err != nil {
			return err
		}
	}
	if err := c.Bind(dn, password); err != nil {
		return fmt.Errorf("bind as %q: %w", dn, err)
	}
	return nil
}

// name is a user's as it stands in a distinguished name; others, such as user@domain, have it as it is.
func name(o *hba.LDAP, user string) string {
	if strings.Contains(o.Prefix, "=") {
		return ldap.EscapeDN(user)
	}
	return user
}

// connect tries the servers in order. The connection closes when ctx ends.
func connect(ctx context.Context, o *hba.LDAP) (c *ldap.Conn, err error) {
	all, err := servers(ctx, o, net.DefaultResolver)
	if err == nil {
		connector := dns.Connector[*ldap.Conn]{
			Open: func(attempt context.Context, address string) (*ldap.Conn, error) {
				return open(ctx, attempt, o, address)
			},
			Close:     func(c *ldap.Conn) { c.Close() },
			HeadStart: headStart,
		}
		c, err = connector.First(ctx, all)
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

// servers returns "host:port" for those of the options, or else for the SRV records of the base's domain. It fails if there are none.
func servers(ctx context.Context, o *hba.LDAP, r resolver) (all []string, _ error) {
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

// open connects to one server, until attempt ends. The socket closes when ctx ends, which also ends any request.
func open(ctx, attempt context.Context, o *hba.LDAP, address string) (*ldap.Conn, error) {
	host, _, _ := net.SplitHostPort(address) // servers has joined them.
	secure, err := security(host)
	if err != nil {
		return nil, err
	}
	raw, err := dns.Dial(attempt, "tcp", address)
	if err != nil {
		return nil, err
	}
	guard.AfterDone(ctx, guard.LogOnly, func() { raw.Close() })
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

// startTLS gives up when ctx ends.
func startTLS(ctx context.Context, c *ldap.Conn, socket net.Conn, secure *tls.Config) error {
	stopWatching := guard.AfterDone(ctx, guard.LogOnly, func() { socket.Close() })
	err := c.StartTLS(secure)
	wasInTime := stopWatching()
	if !wasInTime {
		return errSlowStartTLS
	}
	return err
}

// security trusts the system's authorities, and those in the file that LDAPTLS_CACERT names, as OpenLDAP's library does.
func security(host string) (*tls.Config, error) {
	c := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	path := os.Getenv("LDAPTLS_CACERT")
	if path == "" {
		return c, nil
	}
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("LDAPTLS_CACERT: %w", err)
	}
	if c.RootCAs, err = x509.SystemCertPool(); err != nil {
		c.RootCAs = x509.NewCertPool()
	}
	if !c.RootCAs.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("LDAPTLS_CACERT: %s holds no certificate", path)
	}
	return c, nil
}

var scopes = map[string]int{"base": ldap.ScopeBaseObject, "one": ldap.ScopeSingleLevel, "sub": ldap.ScopeWholeSubtree}

// find looks for the user's entry.
func find(c *ldap.Conn, o *hba.LDAP, user string) (dn string, err error) {
	if o.BindDN != "" {
		// Without ldapbindpasswd the directory decides whether it searches for a bare name, as with PostgreSQL.
		if _, err := c.SimpleBind(&ldap.SimpleBindRequest{Username: o.BindDN, Password: o.BindPassword, AllowEmptyPassword: true}); err != nil {
			return "", fmt.Errorf("bind as ldapbinddn %q: %w", o.BindDN, err)
		}
	}
	filter := strings.ReplaceAll(o.Filter, "$username", ldap.EscapeFilter(user))
	found, err := c.Search(ldap.NewSearchRequest(o.BaseDN, scopes[o.Scope], ldap.NeverDerefAliases, 2, 0, false, filter, []string{"1.1"}, nil))
	switch {
	case ldap.IsErrorWithCode(err, ldap.LDAPResultSizeLimitExceeded):
		return "", errSeveral
	case err != nil:
		return "", fmt.Errorf("search for %s below %q: %w", filter, o.BaseDN, err)
	case len(found.Entries) == 0:
		return "", errNobody
	case len(found.Entries) > 1:
		return "", errSeveral
	}
	return found.Entries[0].DN, nil
}

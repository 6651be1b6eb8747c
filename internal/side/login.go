package side

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
	"fencepost/internal/tlsconf"
)

// maxLoginMessageBytes bounds a server's messages during the login. The driver allocates the announced length at once, and the
// greeting of another protocol reads as a length of hundreds of megabytes.
const maxLoginMessageBytes = 1 << 20

// Login says how to log in to a server of a shard. The connections of monitors and pools log in with it too.
type Login struct {
	Address        string      // "1.2.3.4:port", or "/directory:port" for a unix socket
	Server         auth.Server // as the settings name it
	User, Database string
	Params         map[string]string // for the startup packet
	Source         auth.Source
	TLS            *tlsconf.Keeper
	Refusals       *auth.Refusals // may be nil
	Need           auth.Need
}

// Try calls attempt with each password and each TLS mode that is worth a try, and returns the error that says most. attempt adds a
// DialFunc, which also agrees on TLS, and connects.
func (l Login) Try(ctx context.Context, attempt func(*pgconn.Config, tlsconf.Mode) error) error {
	need := l.Need
	// In a burst of clients, one finds out that the password has changed. The others then begin with the other password.
	if need == auth.ForClient && auth.HasTwoPasswords(l.Source) {
		need = auth.Optional
	}
	return l.Source.LogIn(ctx, l.Server, func(credentials *auth.Credentials) error {
		defer func() { need = l.Need }()
		cfg, err := l.config()
		if err != nil {
			return err
		}
		var last error
		err = l.TLS.Login(func(mode tlsconf.Mode) error {
			// LDAP and PAM refuse a password with the SQLSTATE of pg_hba.conf. The other TLS mode would be a second wrong attempt.
			if IsAccountRefused(last) {
				return last
			}
			exchange := &auth.Attempt{Refusals: l.Refusals, Need: need, Address: l.Address, User: l.User, Database: l.Database}
			last = exchange.Begin(ctx, credentials)
			if last != nil {
				return last
			}
			own := cfg.Copy()
			own.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
				return pgproto3.NewFrontend(exchange.Login(credentials, r, l.TLS.Answers(w)), exchange.ForDriver(w))
			}
			last = exchange.End(attempt(own, mode))
			return last
		})
		if auth.IsPasswordRefused(last) {
			return last
		}
		return err
	})
}

// IsAccountRefused reports whether a server has refused the password or the role itself, so that neither another database nor another
// TLS mode is worth a try.
func IsAccountRefused(err error) bool {
	// A missing role and NOLOGIN have the SQLSTATE of pg_hba.conf. Unlike the message, the routine's name is never translated.
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	isAboutRole := ok && refusal.Code == pgerr.InvalidAuthorization && refusal.Routine == "InitializeSessionUserId"
	return isAboutRole || auth.IsPasswordRefused(err)
}

func (l Login) config() (*pgconn.Config, error) {
	host, portText, err := SplitHost(l.Address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("port of %s: %w", l.Address, err)
	}
	cfg, err := blankConfig()
	if err != nil {
		return nil, err
	}
	cfg.Host, cfg.Port = host, uint16(port)
	cfg.User, cfg.Database = l.User, l.Database
	maps.Copy(cfg.RuntimeParams, l.Params)
	cfg.MaxProtocolMessageBodyLen = maxLoginMessageBytes
	return cfg, nil
}

// blankConfig returns a configuration that has nothing of the process's environment or of password files.
func blankConfig() (*pgconn.Config, error) {
	cfg, err := pgconn.ParseConfig("host=localhost port=5432 user=x dbname=x password=x sslmode=disable")
	if err != nil {
		return nil, err
	}
	cfg.Password = ""
	cfg.RuntimeParams = map[string]string{}
	cfg.Fallbacks, cfg.TLSConfig, cfg.ValidateConnect = nil, nil, nil
	cfg.MaxProtocolVersion = "3.0" // as libpq: proxies refuse a later version instead of negotiating
	cfg.ConnectTimeout = 0
	cfg.LookupFunc = skipLookup
	return cfg, nil
}

// skipLookup leaves a name to the DialFunc, because only package dns looks names up.
func skipLookup(_ context.Context, host string) ([]string, error) { return []string{host}, nil }

// SplitHost splits a host of the settings into its name (or socket directory) and port.
func SplitHost(addr string) (host, port string, err error) {
	if strings.HasPrefix(addr, "/") {
		i := strings.LastIndexByte(addr, ':')
		if i < 0 {
			return addr, "5432", nil
		}
		return addr[:i], addr[i+1:], nil
	}
	return net.SplitHostPort(addr)
}

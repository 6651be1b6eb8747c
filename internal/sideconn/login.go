package sideconn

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

// maxLoginMessageBytes bounds a server's messages during the login. The driver allocates the announced length at once, and the first bytes
// from a server of another protocol read as a length of hundreds of megabytes.
const maxLoginMessageBytes = 1 << 20

// LoginConfig says how to log in to a server of a shard. The connections of monitors and pools log in with it too.
type LoginConfig struct {
	Address          string      // "1.2.3.4:port", or "/directory:port" for a unix socket
	Server           auth.Server // as the settings name it
	User, Database   string
	Params           map[string]string // for the startup packet
	CredentialSource auth.Source
	TLS              *tlsconf.Keeper
	Refusals         *auth.RefusedPasswords // may be nil
	Purpose          auth.LoginPurpose
}

// TryPasswordsAndTLSModes calls attempt with each password and each TLS mode that is worth trying. If no attempt succeeds, it returns the
// most informative error. attempt must add a DialFunc, which also negotiates TLS, to the configuration, and then connect.
func (l LoginConfig) TryPasswordsAndTLSModes(ctx context.Context, attempt func(*pgconn.Config, tlsconf.Mode) error) error {
	need := l.Purpose
	// With two passwords, a client's first attempt counts as optional: it waits for a concurrent login, and withholds a password that was
	// refused. In a burst of logins, only one then has to find out that the password has changed.
	if need == auth.ForClient && auth.HasTwoPasswords(l.CredentialSource) {
		need = auth.OptionalLogin
	}
	return l.CredentialSource.LogIn(ctx, l.Server, func(credentials *auth.Credentials) error {
		defer func() { need = l.Purpose }()
		cfg, err := l.config()
		if err != nil {
			return err
		}
		var last error
		err = l.TLS.Login(func(mode tlsconf.Mode) error {
			// LDAP and PAM refuse a password with the same SQLSTATE as a rejection by pg_hba.conf. Trying the other TLS mode would send the
			// wrong password a second time.
			if IsPasswordOrRoleRefused(last) {
				return last
			}
			exchange := &auth.ServerLoginAttempt{RefusedPasswords: l.Refusals, Purpose: need, Address: l.Address, User: l.User, Database: l.Database}
			last = exchange.Begin(ctx, credentials)
			if last != nil {
				return last
			}
			own := cfg.Copy()
			own.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
				return pgproto3.NewFrontend(exchange.Login(credentials, r, l.TLS.Answers(w)), exchange.MuteWriterAfterGivingUp(w))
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

// IsPasswordOrRoleRefused reports whether a server has refused the password or the role itself, so that neither another database nor another
// TLS mode is worth a try.
func IsPasswordOrRoleRefused(err error) bool {
	// A missing role and NOLOGIN have the same SQLSTATE as a rejection by pg_hba.conf. The routine's name distinguishes them and, unlike
	// the message, is never translated.
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	isAboutRole := ok && refusal.Code == pgerr.InvalidAuthorization && refusal.Routine == "InitializeSessionUserId"
	return isAboutRole || auth.IsPasswordRefused(err)
}

func (l LoginConfig) config() (*pgconn.Config, error) {
	host, portText, err := SplitHostPort(l.Address)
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
	cfg.Host = host
	cfg.Port = uint16(port)
	cfg.User = l.User
	cfg.Database = l.Database
	maps.Copy(cfg.RuntimeParams, l.Params)
	cfg.MaxProtocolMessageBodyLen = maxLoginMessageBytes
	return cfg, nil
}

// blankConfig returns a configuration that takes no address, credentials or startup parameters from the environment or from password files.
// For libpq's other variables, it relies on config.HideLibpqVariables.
func blankConfig() (*pgconn.Config, error) {
	cfg, err := pgconn.ParseConfig("host=localhost port=5432 user=x dbname=x password=x sslmode=disable")
	if err != nil {
		return nil, err
	}
	cfg.Password = ""
	cfg.RuntimeParams = map[string]string{}
	cfg.Fallbacks = nil
	cfg.TLSConfig = nil
	cfg.ValidateConnect = nil
	cfg.MaxProtocolVersion = "3.0" // as libpq: proxies refuse a later version instead of negotiating
	cfg.ConnectTimeout = 0
	cfg.LookupFunc = skipLookup
	return cfg, nil
}

// skipLookup passes a host name unresolved to the DialFunc, because package dns resolves the names of servers.
func skipLookup(_ context.Context, host string) ([]string, error) { return []string{host}, nil }

// SplitHostPort splits a host, as the settings write it, into its name (or socket directory) and port.
func SplitHostPort(addr string) (host, port string, err error) {
	if strings.HasPrefix(addr, "/") {
		i := strings.LastIndexByte(addr, ':')
		if i < 0 {
			return addr, "5432", nil
		}
		return addr[:i], addr[i+1:], nil
	}
	return net.SplitHostPort(addr)
}

package pools

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

// Login says how a client connects. It always verifies the server's certificate.
type Login struct {
	Addrs          []string // host:port; each connection tries them in a random order
	User, Database string
	Application    string // application_name
	CA             string // the file with the CA's certificate
	Passfile       string // in the format of .pgpass; it is read for each connection, so the password can change
	Target         string // fencepost.target, which only the clients in Go send; "": none
}

// Connect opens a connection that belongs to no pool.
func (l Login) Connect(ctx context.Context) (*pgx.Conn, error) {
	var config pgx.ConnConfig
	if err := l.beforeConnect(ctx, &config); err != nil {
		return nil, err
	}
	return pgx.ConnectConfig(ctx, &config)
}

// beforeConnect reads the password again and shuffles the hosts, because pgx does neither by itself.
func (l Login) beforeConnect(ctx context.Context, config *pgx.ConnConfig) error {
	fresh, err := pgx.ParseConfig(l.pgxURL())
	if err != nil {
		return err
	}
	*config = *fresh
	return stdlib.RandomizeHostOrderFunc(ctx, config)
}

func (l Login) pgxURL() string {
	query := url.Values{"application_name": {l.Application}, "passfile": {l.Passfile}}
	if l.Target != "" {
		query.Set("options", "-cfencepost.target="+l.Target)
	}
	return l.url(query)
}

func (l Login) jdbcURL() string {
	return "jdbc:" + l.url(url.Values{"ApplicationName": {l.Application}, "loadBalanceHosts": {"true"}})
}

func (l Login) url(query url.Values) string {
	query.Set("user", l.User)
	query.Set("sslmode", "verify-full")
	query.Set("sslrootcert", l.CA)
	parameters := strings.ReplaceAll(query.Encode(), "+", "%20") // Like libpq, pgx takes a plus literally.
	return fmt.Sprintf("postgresql://%s/%s?%s", strings.Join(l.Addrs, ","), l.Database, parameters)
}

// environment returns libpq's variables.
func (l Login) environment() []string {
	var hosts, ports []string
	for _, addr := range l.Addrs {
		host, port, _ := net.SplitHostPort(addr)
		hosts = append(hosts, host)
		ports = append(ports, port)
	}
	return []string{
		"PGHOST=" + strings.Join(hosts, ","),
		"PGPORT=" + strings.Join(ports, ","),
		"PGLOADBALANCEHOSTS=random",
		"PGUSER=" + l.User,
		"PGPASSFILE=" + l.Passfile,
		"PGDATABASE=" + l.Database,
		"PGAPPNAME=" + l.Application,
		"PGSSLMODE=verify-full",
		"PGSSLROOTCERT=" + l.CA,
	}
}

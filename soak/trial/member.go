package trial

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/raw"
	"fencepost/soak/trial/report"
)

// member is where some of the clients connect.
type member struct {
	index  int
	name   string // addresses and database: all that is ever shown of its URL
	config *pgconn.Config

	// What prepare finds out.
	noBlocks bool // it refuses BEGIN, as a pool in statement mode does
	hasty    bool // a time limit of its own ends statements younger than youngRequest
}

func parseMembers(urls []string) (members []*member, _ error) {
	for i, url := range urls {
		config, err := parseURL(url)
		if err != nil {
			return nil, fmt.Errorf("URL %d (not shown: it may hold a password): %w", i+1, err)
		}
		var addrs []string
		for _, h := range append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port}}, config.Fallbacks...) {
			if addr := net.JoinHostPort(h.Host, strconv.Itoa(int(h.Port))); !slices.Contains(addrs, addr) {
				addrs = append(addrs, addr)
			}
		}
		name := report.Printable(strings.TrimSuffix(strings.Join(addrs, ",")+"/"+config.Database, "/"))
		if slices.ContainsFunc(members, func(m *member) bool { return m.name == name }) {
			name += fmt.Sprintf(" (URL %d)", i+1)
		}
		if config.ConnectTimeout == 0 && len(addrs) > 1 {
			config.ConnectTimeout = 5 * time.Second // for each host: a silent one must not keep a client from the next
		}
		members = append(members, &member{index: i, name: name, config: config})
	}
	return members, nil
}

// parseURL quotes nothing of url in its errors. The driver's do, and cannot tell where the password of a broken URL ends.
func parseURL(url string) (*pgconn.Config, error) {
	const spelling = `write postgres://user:password@host:port/database, or "host=… port=… user=… dbname=…" as one argument`
	scheme, rest, _ := strings.Cut(url, "://")
	isURL := scheme == "postgres" || scheme == "postgresql"
	if key, _, pairs := strings.Cut(url, "="); !isURL && (!pairs || strings.ContainsAny(key, ":/@")) {
		return nil, errors.New(spelling)
	}
	// With these characters in a password, a part of it would be taken for the host or the database, and shown as such.
	if at := strings.LastIndex(rest, "@"); isURL && at >= 0 && strings.ContainsAny(rest[:at], "@/?#") {
		return nil, errors.New("write @ / ? # in a name or password as %40 %2F %3F %23, or give the password in PGPASSWORD")
	}
	config, err := pgconn.ParseConfig(url)
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, file
	} else if err != nil {
		return nil, errors.New("check its port, its parameters, PG… variables, and that % is written as %25; " + spelling)
	}
	return config, nil
}

// connect logs in under an application_name.
func (m *member) connect(ctx context.Context, name string) (*pgconn.PgConn, error) {
	config := m.config.Copy()
	config.RuntimeParams["application_name"] = name
	return pgconn.ConnectConfig(ctx, config)
}

// describe is an error's code, and its text fit for a terminal.
func describe(err error) (code, text string) {
	code, text = raw.Describe(err)
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == code {
		text = e.Message
	} else if errors.Is(err, context.Canceled) {
		code, text = raw.CodeCut, "the soak ended before the answer came"
	}
	return report.Printable(code), report.Printable(text)
}

// failed is an error of one member, fit for a terminal.
func (m *member) failed(doing string, err error) error {
	code, text := describe(err)
	if code != raw.CodeOther {
		text += " (" + code + ")"
	}
	return fmt.Errorf("%s: %s: %s", m.name, doing, text)
}

// hasCode reports whether err is a server's error with one of the codes.
func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, e.Code)
}

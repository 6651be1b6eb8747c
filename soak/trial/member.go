package trial

import (
	"context"
	"errors"
	"fmt"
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

func parseMembers(urls []string, parseURL func(string) (*pgconn.Config, error)) (members []*member, _ error) {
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

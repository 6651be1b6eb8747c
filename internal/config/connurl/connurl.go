// Package connurl parses a PostgreSQL connection URL into values for Fencepost's settings, or into the configuration of a command's own
// connection.
//
// pgconn finds the hosts, the user, the password and the database. Its rules for TLS and for files are not libpq's, and the settings need the
// paths of the files, so parameters.go also parses the part after the question mark. The rules are those of libpq 18 (decision 0137).
//
// No error of this package contains the URL's password, even if a typo has moved the password to another part of the URL.
package connurl

import (
	"errors"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/config"
)

// URL is a connection URL, completed by libpq's environment variables and default files. A field is empty if none of them sets it.
type URL struct {
	// Hosts lists the servers in the format of the setting hosts, each with its port. There is at least one.
	Hosts []string
	// User is never empty.
	User            string
	Database        string
	ApplicationName string
	Target          config.Target
	ConnectTimeout  time.Duration
	ChannelBinding  string
	// HasPassword is true if the text of the URL contains a password.
	HasPassword bool

	password config.Secret // from the URL or PGPASSWORD
	params   parameters
}

// Parse parses a URL, and completes it from the libpq environment variables that say where and how to log in. It returns an error for a
// parameter that Fencepost cannot honour. FindTLS and FindPassword add what depends on files.
func Parse(text string) (*URL, error) {
	text = strings.TrimSpace(text) // A variable that was filled from a file often ends in a newline.
	userinfo, query, err := splitURL(text)
	if err != nil {
		return nil, err
	}
	params, err := readParameters(query)
	if err != nil {
		return nil, err
	}
	parsed, err := pgconn.ParseConfig(withoutFiles(text, query))
	if err != nil {
		return nil, redactParseError(err)
	}
	if parsed.User == "" {
		return nil, errors.New("the URL names no user: write postgres://USER@HOST/DATABASE")
	}
	u := &URL{
		Hosts:           hostsOf(parsed),
		User:            parsed.User,
		Database:        parsed.Database,
		ApplicationName: params["application_name"],
		Target:          targetBySessionAttrs[params["target_session_attrs"]],
		ConnectTimeout:  parsed.ConnectTimeout,
		ChannelBinding:  params["channel_binding"],
		params:          params,
	}
	_, passwordOfUserinfo, _ := strings.Cut(userinfo, ":")
	u.HasPassword = passwordOfUserinfo != "" || strings.Contains("&"+query, "&password=")
	if parsed.Password != "" {
		u.password = config.NewSecret(parsed.Password)
	}
	return u, u.checkParametersOfHosts()
}

// withoutFiles appends parameters that keep pgconn from reading certificates and the password file. The last value of a parameter counts.
func withoutFiles(text, query string) string {
	const overrides = "sslmode=disable&sslrootcert=&passfile="
	if query == "" {
		return strings.TrimSuffix(text, "?") + "?" + overrides
	}
	return strings.TrimSuffix(text, "&") + "&" + overrides
}

// checkParametersOfHosts refuses the unsupported parameters that libpq applies to only one kind of host.
func (u *URL) checkParametersOfHosts() error {
	switch {
	case u.params["requirepeer"] != "" && slices.ContainsFunc(u.Hosts, isSocket):
		return errors.New("requirepeer is not supported: remove it from the URL and unset PGREQUIREPEER, or connect over TCP with sslmode=verify-full")
	case !u.params.sendsServerName() && slices.ContainsFunc(u.Hosts, isHostName):
		return errors.New("sslsni must be 1, because Fencepost always sends a host's name: remove it from the URL and unset PGSSLSNI, or use IP addresses")
	}
	return nil
}

func isSocket(addr string) bool { return strings.HasPrefix(addr, "/") }

func isTCP(addr string) bool { return !isSocket(addr) }

func isHostName(addr string) bool {
	_, err := netip.ParseAddrPort(addr)
	return err != nil && isTCP(addr)
}

var errMisplacedDelimiter = errors.New("the URL has an @ or a ? in the wrong place. In a user name or a password, " +
	"write %40 for @, %2F for / and %3F for ?")

// splitURL splits a URL at the same places as libpq. It rejects typos that would make libpq take other text for the name of a user, a host
// or a database, because those names are logged.
func splitURL(text string) (userinfo, query string, err error) {
	scheme, rest, _ := strings.Cut(text, "://")
	if scheme != "postgres" && scheme != "postgresql" {
		return "", "", errors.New("a URL must begin with postgres:// or postgresql://, as in postgres://USER@HOST1,HOST2/DATABASE")
	}
	if end := strings.IndexAny(rest, "@/"); end >= 0 && rest[end] == '@' {
		userinfo, rest = rest[:end], rest[end+1:]
	}
	user, _, _ := strings.Cut(userinfo, ":")
	location, query, _ := strings.Cut(rest, "?")
	hosts, _, _ := strings.Cut(location, "/")
	switch {
	case strings.Contains(user, "?") || strings.Contains(location, "@"):
		err = errMisplacedDelimiter
	case strings.Contains(location, "="):
		err = errors.New("the URL's first parameter must follow a question mark, as in postgres://USER@HOST/DATABASE?sslmode=require")
	case hosts != "" && slices.Contains(strings.Split(hosts, ","), ""):
		err = errors.New("the URL's list of hosts has an empty entry: write it without spaces, as in postgres://USER@HOST1,HOST2/DATABASE")
	}
	return userinfo, query, err
}

// quotedInput matches the pieces of a malformed URL that pgconn's errors quote.
var quotedInput = regexp.MustCompile(`(:| in) "(?s:.*)"`)

// redactParseError rewords a parse error of pgconn so that it quotes no part of the URL. pgconn itself hides a password only where it can
// recognize one.
func redactParseError(err error) error {
	parseErr, ok := errors.AsType[*pgconn.ParseConfigError](err)
	if !ok {
		return errors.New("the URL cannot be used")
	}
	parseErr.ConnString = ""
	cause := strings.TrimPrefix(parseErr.Error(), "cannot parse ``: ")
	return errors.New("the URL cannot be used: " + quotedInput.ReplaceAllString(cause, ""))
}

// hostsOf lists each host once.
func hostsOf(parsed *pgconn.Config) (hosts []string) {
	first := &pgconn.FallbackConfig{Host: parsed.Host, Port: parsed.Port}
	for _, attempt := range slices.Insert(parsed.Fallbacks, 0, first) {
		port := strconv.Itoa(int(attempt.Port))
		addr := net.JoinHostPort(attempt.Host, port)
		if !slices.Contains(hosts, addr) {
			hosts = append(hosts, addr)
		}
	}
	return hosts
}

// Package connurl reads a PostgreSQL connection URL, and says what it means for Fencepost's settings.
//
// pgconn parses the URL. It turns the TLS parameters into a tls.Config, while the settings need the paths of the files, so
// parameters.go reads the part after the question mark too.
//
// No error of this package contains the URL's password, even if a typo has moved the password to another part of the URL.
package connurl

import (
	"cmp"
	"errors"
	"net"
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
	// Hosts are the servers as the setting hosts takes them, each with its port. There is at least one.
	Hosts []string
	// User is never empty.
	User            string
	Database        string
	ApplicationName string
	Target          config.Target
	ConnectTimeout  time.Duration
	ChannelBinding  string
	TLS             TLS
	// HasPassword is true if the text of the URL contains a password.
	HasPassword bool

	password config.Secret // from the URL or PGPASSWORD
	passfile string
}

// Parse reads a URL, and those of libpq's environment variables that say where and how to log in. It returns an error for a parameter
// that Fencepost cannot honour. It reads the certificates that the URL names, and so blocks on the disk.
func Parse(text string) (*URL, error) {
	text = strings.TrimSpace(text) // A variable that was filled from a file often ends in a newline.
	userinfo, query, err := split(text)
	if err != nil {
		return nil, err
	}
	params, err := readParameters(query)
	if err != nil {
		return nil, err
	}
	parsed, err := pgconn.ParseConfig(text)
	if err != nil {
		return nil, withoutURL(err)
	}
	if parsed.User == "" {
		return nil, errors.New("the URL names no user: write postgres://USER@HOST/DATABASE")
	}
	u := &URL{
		Hosts:           hostsOf(parsed),
		User:            parsed.User,
		Database:        parsed.Database,
		ApplicationName: params["application_name"],
		Target:          targets[params["target_session_attrs"]],
		ConnectTimeout:  parsed.ConnectTimeout,
		ChannelBinding:  params["channel_binding"],
		passfile:        cmp.Or(params["passfile"], inHome(".pgpass")),
	}
	_, passwordOfUserinfo, _ := strings.Cut(userinfo, ":")
	u.HasPassword = passwordOfUserinfo != "" || strings.Contains("&"+query, "&password=")
	if u.HasPassword || params["password"] != "" { // Otherwise pgconn has searched the password file, but only for the first host.
		u.password = config.NewSecret(parsed.Password)
	}
	u.TLS, err = readTLS(params)
	return u, err
}

var errAmbiguous = errors.New("the URL has an @ or a ? in the wrong place. In a user name or a password, " +
	"write %40 for @, %2F for / and %3F for ?")

// split cuts a URL where libpq does. It refuses the typos that libpq would take for the name of a user, a host or a database, because
// those names are logged.
func split(text string) (userinfo, query string, err error) {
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
		err = errAmbiguous
	case strings.Contains(location, "="):
		err = errors.New("the URL's first parameter must follow a question mark, as in postgres://USER@HOST/DATABASE?sslmode=require")
	case hosts != "" && slices.Contains(strings.Split(hosts, ","), ""):
		err = errors.New("the URL's list of hosts has an empty entry: write it without spaces, as in postgres://USER@HOST1,HOST2/DATABASE")
	}
	return userinfo, query, err
}

// quotedInput matches the pieces of a malformed URL that pgconn's errors quote.
var quotedInput = regexp.MustCompile(`(:| in) "(?s:.*)"`)

// withoutURL rewords an error of pgconn, which hides a password only where it can recognize one.
func withoutURL(err error) error {
	parseErr, ok := errors.AsType[*pgconn.ParseConfigError](err)
	if !ok {
		return errors.New("the URL cannot be used")
	}
	parseErr.ConnString = ""
	cause := strings.TrimPrefix(parseErr.Error(), "cannot parse ``: ")
	return errors.New("the URL cannot be used: " + quotedInput.ReplaceAllString(cause, ""))
}

// hostsOf lists each host once. pgconn repeats a host for its attempts with and without TLS.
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

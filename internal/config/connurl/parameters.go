package connurl

import (
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"

	"fencepost/internal/config"
)

// parameters are the values after a URL's question mark, by name.
type parameters map[string]string

// honoured are the parameters that work with any value that pgconn accepts.
var honoured = []string{
	"host", "port", "user", "dbname", "password", "passfile", "application_name", "connect_timeout", "channel_binding",
	"sslmode", "sslrootcert", "sslcert", "sslkey", "sslcrl",
}

// targets has the values of target_session_attrs. "any" is libpq's default, so it means the same as no value: the primary.
var targets = map[string]config.Target{
	"any": "", "read-write": "", "primary": "", "standby": config.TargetStandby, "prefer-standby": config.TargetPreferStandby,
}

// honouredValues are the parameters that work only with some values.
var honouredValues = map[string][]string{
	"target_session_attrs": slices.Sorted(maps.Keys(targets)),
	"gssencmode":           {"disable", "prefer"},
	"sslnegotiation":       {"postgres"},
}

// validValues has the parameters whose wrong values pgconn refuses without naming the right ones.
var validValues = map[string][]string{
	"sslmode":         {"disable", "allow", "prefer", "require", "verify-ca", "verify-full"},
	"channel_binding": {"disable", "prefer", "require"},
}

// variables are those of libpq that say how to log in, with their parameters. Some are listed only to be refused, because ignoring them
// would weaken a login. pgconn applies the variables for the host, port, user, database and timeout. Those that describe a session, such
// as PGOPTIONS, are left to the clients.
var variables = map[string]string{
	"PGPASSWORD": "password", "PGPASSFILE": "passfile", "PGCHANNELBINDING": "channel_binding",
	"PGSSLMODE": "sslmode", "PGSSLROOTCERT": "sslrootcert", "PGSSLCERT": "sslcert", "PGSSLKEY": "sslkey", "PGSSLCRL": "sslcrl",
	"PGGSSENCMODE": "gssencmode", "PGSSLNEGOTIATION": "sslnegotiation",

	"PGSERVICE": "service", "PGHOSTADDR": "hostaddr", "PGREQUIREAUTH": "require_auth", "PGREQUIREPEER": "requirepeer",
	"PGREQUIRESSL": "requiressl", "PGSSLCERTMODE": "sslcertmode", "PGSSLCRLDIR": "sslcrldir",
	"PGSSLMINPROTOCOLVERSION": "ssl_min_protocol_version",
}

// readParameters returns those of a URL's query, and of the environment where the query has none. Its error names all that Fencepost
// cannot honour.
func readParameters(query string) (parameters, error) {
	params := parseQuery(query)
	var refused []string
	for _, name := range slices.Sorted(maps.Keys(params)) {
		if !params.canHonour(name) {
			refused = append(refused, describe("the URL's parameter "+name, name))
		}
	}
	if refused != nil && strings.Contains(query, "@") { // The names may be parts of a password.
		return nil, errAmbiguous
	}
	for _, variable := range slices.Sorted(maps.Keys(variables)) {
		name := variables[variable]
		_, isInURL := params[name]
		if isInURL || os.Getenv(variable) == "" {
			continue
		}
		params[name] = os.Getenv(variable)
		if !params.canHonour(name) {
			refused = append(refused, describe("the environment variable "+variable, name))
		}
	}
	if refused != nil {
		return nil, fmt.Errorf("%s. Remove what is meant for clients, because Fencepost uses the URL for its own connections", strings.Join(refused, "; "))
	}
	return params, params.checkValues()
}

// checkValues does not repeat a wrong value, which a typo may have joined with the password.
func (p parameters) checkValues() error {
	for _, variable := range slices.Sorted(maps.Keys(variables)) {
		name := variables[variable]
		isLeftToPgconn := p[name] == "" || strings.Contains(p[name], "=") // It has a default, or reports the missing ampersand.
		if values := validValues[name]; values != nil && !isLeftToPgconn && !slices.Contains(values, p[name]) {
			return fmt.Errorf("%s must be one of %s: correct it in the URL or in %s", name, strings.Join(values, ", "), variable)
		}
	}
	return nil
}

// parseQuery skips a malformed parameter, which pgconn then reports. url.ParseQuery would take a plus sign for a space.
func parseQuery(query string) parameters {
	params := parameters{}
	for pair := range strings.SplitSeq(query, "&") {
		rawName, rawValue, hasValue := strings.Cut(pair, "=")
		name, nameErr := url.PathUnescape(strings.TrimSpace(rawName))
		value, valueErr := url.PathUnescape(strings.TrimSpace(rawValue))
		switch {
		case !hasValue || nameErr != nil || valueErr != nil:
		case name == "ssl" && value == "true": // libpq accepts this spelling of JDBC's.
			params["sslmode"] = "require"
		default:
			params[name] = value
		}
	}
	return params
}

func (p parameters) canHonour(name string) bool {
	return slices.Contains(honoured, name) || slices.Contains(honouredValues[name], p[name])
}

// describe says why a parameter is refused. subject says where it was found.
func describe(subject, name string) string {
	if values := honouredValues[name]; values != nil {
		return subject + " is supported only with these values: " + strings.Join(values, ", ")
	}
	return subject + " is not supported"
}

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

// supportedParameters are the parameters that work with any value that pgconn accepts.
var supportedParameters = []string{
	"host", "port", "user", "dbname", "password", "passfile", "application_name", "connect_timeout", "channel_binding",
	"sslmode", "sslrootcert", "sslcert", "sslkey", "sslcrl",
}

// targetBySessionAttrs maps the values of target_session_attrs to targets. "any" is libpq's default, so it means the same as no value: the
// primary.
var targetBySessionAttrs = map[string]config.Target{
	"any": "", "read-write": "", "primary": "", "standby": config.TargetStandby, "prefer-standby": config.TargetPreferStandby,
}

// partlySupportedParameters maps the parameters that work only with some values to those values.
var partlySupportedParameters = map[string][]string{
	"target_session_attrs": slices.Sorted(maps.Keys(targetBySessionAttrs)),
	"gssencmode":           {"disable", "prefer"},
	"sslnegotiation":       {"postgres"},
}

// validValues lists the valid values of the parameters for which pgconn rejects a wrong value without naming the right ones.
var validValues = map[string][]string{
	"sslmode":         {"disable", "allow", "prefer", "require", "verify-ca", "verify-full"},
	"channel_binding": {"disable", "prefer", "require"},
}

// parameterByEnvVariable maps the libpq environment variables that say how to log in to their URL parameters. Some variables are listed
// only to be rejected, because ignoring them would weaken a login. pgconn itself applies the variables for the host, port, user, database
// and timeout. Variables that describe a session, such as PGOPTIONS, are left to the clients.
var parameterByEnvVariable = map[string]string{
	"PGPASSWORD": "password", "PGPASSFILE": "passfile", "PGCHANNELBINDING": "channel_binding",
	"PGSSLMODE": "sslmode", "PGSSLROOTCERT": "sslrootcert", "PGSSLCERT": "sslcert", "PGSSLKEY": "sslkey", "PGSSLCRL": "sslcrl",
	"PGGSSENCMODE": "gssencmode", "PGSSLNEGOTIATION": "sslnegotiation",

	"PGSERVICE": "service", "PGHOSTADDR": "hostaddr", "PGREQUIREAUTH": "require_auth", "PGREQUIREPEER": "requirepeer",
	"PGREQUIRESSL": "requiressl", "PGSSLCERTMODE": "sslcertmode", "PGSSLCRLDIR": "sslcrldir",
	"PGSSLMINPROTOCOLVERSION": "ssl_min_protocol_version",
}

// readParameters returns the parameters in a URL's query. A parameter that the query lacks is taken from its environment variable. The
// error names every parameter and variable that Fencepost cannot honour.
func readParameters(query string) (parameters, error) {
	params := parseQuery(query)
	var refused []string
	for _, name := range slices.Sorted(maps.Keys(params)) {
		if !params.isSupported(name) {
			refused = append(refused, unsupportedMessage("the URL's parameter "+name, name))
		}
	}
	if refused != nil && strings.Contains(query, "@") { // The names may be parts of a password.
		return nil, errMisplacedDelimiter
	}
	for _, variable := range slices.Sorted(maps.Keys(parameterByEnvVariable)) {
		name := parameterByEnvVariable[variable]
		_, isInURL := params[name]
		if isInURL || os.Getenv(variable) == "" {
			continue
		}
		params[name] = os.Getenv(variable)
		if !params.isSupported(name) {
			refused = append(refused, unsupportedMessage("the environment variable "+variable, name))
		}
	}
	if refused != nil {
		return nil, fmt.Errorf("%s. Remove what is meant for clients, because Fencepost uses the URL for its own connections", strings.Join(refused, "; "))
	}
	return params, params.checkValues()
}

// checkValues returns an error if one of the parameters in validValues has a value that is not listed there. The error does not quote the
// value, which a typo may have joined with the password.
func (p parameters) checkValues() error {
	for _, variable := range slices.Sorted(maps.Keys(parameterByEnvVariable)) {
		name := parameterByEnvVariable[variable]
		isLeftToPgconn := p[name] == "" || strings.Contains(p[name], "=") // pgconn has a default, or reports the missing ampersand.
		if values := validValues[name]; values != nil && !isLeftToPgconn && !slices.Contains(values, p[name]) {
			return fmt.Errorf("%s must be one of %s: correct it in the URL or in %s", name, strings.Join(values, ", "), variable)
		}
	}
	return nil
}

// parseQuery parses the part of a URL after the question mark. It skips a malformed parameter, which pgconn then reports. url.ParseQuery is
// not used because it would decode a plus sign as a space.
func parseQuery(query string) parameters {
	params := parameters{}
	for pair := range strings.SplitSeq(query, "&") {
		rawName, rawValue, hasValue := strings.Cut(pair, "=")
		name, nameErr := url.PathUnescape(strings.TrimSpace(rawName))
		value, valueErr := url.PathUnescape(strings.TrimSpace(rawValue))
		switch {
		case !hasValue || nameErr != nil || valueErr != nil:
		case name == "ssl" && value == "true": // libpq accepts this spelling from JDBC.
			params["sslmode"] = "require"
		default:
			params[name] = value
		}
	}
	return params
}

func (p parameters) isSupported(name string) bool {
	return slices.Contains(supportedParameters, name) || slices.Contains(partlySupportedParameters[name], p[name])
}

// unsupportedMessage returns the reason why the URL parameter with the given name is rejected. The message begins with the text in subject,
// which says whether the value came from the URL or the environment.
func unsupportedMessage(subject, name string) string {
	if values := partlySupportedParameters[name]; values != nil {
		return subject + " is supported only with these values: " + strings.Join(values, ", ")
	}
	return subject + " is not supported"
}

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

// supportedParameters are the parameters that isSupported accepts with any value. Later steps check the values.
var supportedParameters = []string{
	"host", "port", "user", "dbname", "password", "passfile", "application_name", "connect_timeout", "channel_binding", "requirepeer",
	"sslmode", "sslrootcert", "sslcert", "sslkey", "sslcrl", "sslcrldir", "sslsni", "ssl_min_protocol_version", "ssl_max_protocol_version",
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
	"sslcertmode":          {"allow", "disable"},
	"min_protocol_version": {"3.0"},
}

// adviceByParameter says what to use in the place of an unsupported parameter.
var adviceByParameter = map[string]string{
	"service":      "copy the service's parameters into the URL",
	"hostaddr":     "give the address as the host",
	"require_auth": "except scram-sha-256 together with channel_binding=require",
	"sslpassword":  "decrypt the key with openssl pkey",
}

// validValues lists the values that libpq accepts for some parameters. An empty value is an error there, and does not select the default.
var validValues = map[string][]string{
	"sslmode":         {"disable", "allow", "prefer", "require", "verify-ca", "verify-full"},
	"channel_binding": {"disable", "prefer", "require"},
	"sslnegotiation":  {"postgres", "direct"},
}

// parameterByEnvVariable maps the libpq environment variables that say how to log in to their URL parameters. Some variables are listed
// only to be rejected, because ignoring them would weaken a login. pgconn itself applies the variables for the host, port, user, password,
// database and timeout. Variables that describe a session, such as PGOPTIONS, are left to the clients.
var parameterByEnvVariable = map[string]string{
	"PGPASSFILE": "passfile", "PGCHANNELBINDING": "channel_binding", "PGTARGETSESSIONATTRS": "target_session_attrs",
	"PGSSLMODE": "sslmode", "PGSSLROOTCERT": "sslrootcert", "PGSSLCRL": "sslcrl", "PGSSLCRLDIR": "sslcrldir",
	"PGSSLCERT": "sslcert", "PGSSLKEY": "sslkey", "PGSSLCERTMODE": "sslcertmode", "PGSSLSNI": "sslsni",
	"PGSSLMINPROTOCOLVERSION": "ssl_min_protocol_version", "PGSSLMAXPROTOCOLVERSION": "ssl_max_protocol_version",
	"PGGSSENCMODE": "gssencmode", "PGSSLNEGOTIATION": "sslnegotiation", "PGMINPROTOCOLVERSION": "min_protocol_version",

	"PGSERVICE": "service", "PGHOSTADDR": "hostaddr", "PGREQUIREAUTH": "require_auth", "PGREQUIREPEER": "requirepeer",
}

// readParameters returns the parameters in a URL's query. A parameter that the query lacks is taken from its environment variable. As in
// libpq, an empty parameter or variable counts as given. The error names every parameter and variable that Fencepost cannot honour.
func readParameters(query string) (parameters, error) {
	params := parseQuery(query)
	variableByName := params.addEnvironment()
	var refused []string
	for _, name := range slices.Sorted(maps.Keys(params)) {
		variable := variableByName[name]
		switch {
		case params.isSupported(name):
		case variable != "":
			refused = append(refused, unsupportedMessage("the environment variable "+variable, name))
		case strings.Contains(query, "@"): // The name may be a part of a password.
			return nil, errMisplacedDelimiter
		default:
			refused = append(refused, unsupportedMessage("the URL's parameter "+name, name))
		}
	}
	if refused != nil {
		return nil, fmt.Errorf("%s. Remove what is meant for clients, because Fencepost uses the URL for its own connections", strings.Join(refused, "; "))
	}
	return params, params.checkValues()
}

// addEnvironment adds the parameters that only the environment sets. It returns their variables, by the parameter's name.
func (p parameters) addEnvironment() map[string]string {
	variableByName := map[string]string{}
	for variable, name := range parameterByEnvVariable {
		_, isInURL := p[name]
		if value, isSet := os.LookupEnv(variable); isSet && !isInURL {
			p[name] = value
			variableByName[name] = variable
		}
	}
	if _, hasMode := p["sslmode"]; !hasMode && strings.HasPrefix(os.Getenv("PGREQUIRESSL"), "1") {
		p["sslmode"] = "require"
	}
	return variableByName
}

// checkValues returns an error if one of the parameters in validValues has a value that is not listed there. The error does not quote the
// value, which a typo may have joined with the password.
func (p parameters) checkValues() error {
	for _, variable := range slices.Sorted(maps.Keys(parameterByEnvVariable)) {
		name := parameterByEnvVariable[variable]
		value, isSet := p[name]
		if values := validValues[name]; values != nil && isSet && !slices.Contains(values, value) {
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
		isMalformed := !hasValue || strings.Contains(rawValue, "=") || nameErr != nil || valueErr != nil
		switch {
		case isMalformed:
		case name == "ssl" && value == "true": // libpq accepts this spelling from JDBC.
			params["sslmode"] = "require"
		case name == "requiressl" && strings.HasPrefix(value, "1"):
			params["sslmode"] = "require"
		case name == "requiressl":
			params["sslmode"] = "prefer"
		default:
			params[name] = value
		}
	}
	return params
}

// sendsServerName reports whether libpq would send a host's name in the TLS handshake, where the network can read it.
func (p parameters) sendsServerName() bool {
	value, isSet := p["sslsni"]
	return !isSet || strings.HasPrefix(value, "1")
}

func (p parameters) isSupported(name string) bool {
	switch name {
	case "hostaddr":
		return p[name] == ""
	case "require_auth": // Channel binding refuses every other method.
		return p[name] == "scram-sha-256" && p["channel_binding"] == "require"
	}
	return slices.Contains(supportedParameters, name) || slices.Contains(partlySupportedParameters[name], p[name])
}

// unsupportedMessage returns the reason why the URL parameter with the given name is rejected. The message begins with the text in subject,
// which says whether the value came from the URL or the environment.
func unsupportedMessage(subject, name string) string {
	if values := partlySupportedParameters[name]; values != nil {
		return subject + " is supported only with these values: " + strings.Join(values, ", ")
	}
	if advice := adviceByParameter[name]; advice != "" {
		return subject + " is not supported (" + advice + ")"
	}
	return subject + " is not supported"
}

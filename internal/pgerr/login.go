package pgerr

import (
	"fmt"
	"net/netip"
	"strings"
)

// ProtocolViolation is for bytes that are not the protocol. what is a whole sentence fragment, e.g. "invalid length of
// startup packet".
func ProtocolViolation(what string) *Error {
	return &Error{Severity: SeverityFatal, Code: ProtocolViolated, Message: what,
		Hint: "Check that the client speaks PostgreSQL's protocol 3 and that no device in between changes its bytes."}
}

// UnsupportedProtocol is for a startup packet of another major version than 3.
func UnsupportedProtocol(major, minor uint16) *Error {
	return &Error{Severity: SeverityFatal, Code: FeatureUnsupported,
		Message: fmt.Sprintf("unsupported frontend protocol %d.%d", major, minor),
		Detail:  "Protocol versions 3.0 and 3.2 are supported.",
		Hint:    "Use a client that speaks protocol 3.0 or 3.2."}
}

// DirectTLS is for a TLS ClientHello in place of a startup packet. The client cannot read the answer: it is for the
// log, and the connection is closed.
func DirectTLS() *Error {
	return &Error{Severity: SeverityFatal, Code: FeatureUnsupported,
		Message: "TLS is not enabled for this connection",
		Hint:    "Connect with sslmode=disable or prefer."}
}

// HandshakeFailed is for a client whose TLS handshake has failed. The client cannot read it: it is for the status page.
func HandshakeFailed(reason string) *Error {
	return &Error{Severity: SeverityFatal, Code: ProtocolViolated, Message: "TLS handshake failed: " + reason,
		Hint: "Check that the certificates of Fencepost and of the client have not expired, and that each side trusts the other's CA."}
}

// SelfSignedHandshakeFailed is HandshakeFailed for the certificate that Fencepost has made itself.
func SelfSignedHandshakeFailed(reason string) *Error {
	return &Error{Severity: SeverityFatal, Code: ProtocolViolated, Message: "TLS handshake with the self-signed certificate failed: " + reason,
		Hint: "A client that verifies certificates refuses this one, and then fails or connects without TLS. " +
			`Set client_tls_sslmode = "allow", with a client_tls_cert_file and client_tls_key_file that your clients trust. ` +
			`Or set client_tls_sslmode = "disable" to offer no TLS.`}
}

// CertificateLacksName is for a client that hangs up after a good handshake. Like HandshakeFailed, it is for the status page.
func CertificateLacksName(host string) *Error {
	return &Error{Severity: SeverityFatal, Code: ProtocolViolated, Message: "Fencepost's certificate lacks the name that a client uses",
		Detail: fmt.Sprintf("%q", host), DetailHasNoSecret: true,
		Hint: "Have clients use a name that the certificate has. Or issue client_tls_cert_file for their name too, " +
			"or add a certificate for it to client_tls_more_certs, and run RELOAD; on the admin console. " +
			"A probe that only makes a TLS handshake can also cause this warning. In that case, give the probe a name that the certificate has."}
}

// TLSRequired is for a client in plain text where client_tls_sslmode asks for TLS. PgBouncer's text.
func TLSRequired() *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: "SSL required",
		Hint: "Connect with sslmode=require or above."}
}

// UnencryptedData is for bytes that came in plain text behind an accepted request for encryption ("SSL" or "GSSAPI"):
// either the client does not wait for the answer or somebody injected them (CVE-2021-3935).
func UnencryptedData(request string) *Error {
	return &Error{Severity: SeverityFatal, Code: ProtocolViolated,
		Message: "received unencrypted data after " + request + " request",
		Detail:  "This could be either a client-software bug or evidence of an attempted man-in-the-middle attack."}
}

// NoUser is for a startup packet without a user name.
func NoUser() *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: "no username supplied",
		Hint: "Name the user in the connection string (user=...)."}
}

// UnsupportedStartupParameter is for a parameter of the startup packet that cannot go from one server connection to another, and one that is meant
// for Fencepost and unknown.
func UnsupportedStartupParameter(name string) *Error {
	return &Error{Severity: SeverityFatal, Code: FeatureUnsupported, Message: "unsupported startup parameter: " + name,
		Hint: "Remove it from the connection string, or add it to ignore_startup_parameters to have it ignored."}
}

// MalformedOptions is for a startup parameter "options" that is not a list of settings. argument is the part that does
// not fit.
func MalformedOptions(argument string) *Error {
	return &Error{Severity: SeverityFatal, Code: FeatureUnsupported,
		Message: "unsupported options startup parameter: only '-c config=val' and '--config=val' are allowed",
		Detail:  fmt.Sprintf("%q has neither form.", argument),
		Hint:    "A space inside a value is written with a backslash before it."}
}

// InvalidStartupValue is for a startup parameter whose value is not one of those allowed, which says which are.
func InvalidStartupValue(name, value, allowed string) *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidParameterValue,
		Message: fmt.Sprintf("invalid value for parameter %q: %q", name, value),
		Hint:    "Valid values are: " + allowed + "."}
}

// TooManyClients is for a client beyond max_client_conn.
func TooManyClients() *Error {
	return &Error{bounced: true, Severity: SeverityFatal, Code: TooManyConnections,
		Message: "no more connections allowed (max_client_conn)",
		Hint:    "Raise max_client_conn, or let clients keep fewer connections open."}
}

// TooManyClientsOf is for a client beyond a limit of its database or user. PgBouncer's text.
func TooManyClientsOf(setting string) *Error {
	return &Error{bounced: true, Severity: SeverityFatal, Code: TooManyConnections, Message: "client connections exceeded (" + setting + ")",
		Hint: "Raise " + setting + ", or let clients keep fewer connections open."}
}

// TooManyFiles is for a client for which the process has no file left.
func TooManyFiles() *Error {
	return &Error{Severity: SeverityFatal, Code: TooManyConnections,
		Message: "no more connections allowed (limit of open files)",
		Hint:    "Restart Fencepost with a higher limit of open files (ulimit -n, or LimitNOFILE under systemd), or let clients keep fewer connections open."}
}

// NoSuchDatabase is for a database name that the settings do not have.
func NoSuchDatabase(name string) *Error {
	return &Error{bounced: true, Severity: SeverityFatal, Code: InvalidCatalogName, Message: "no such database: " + name,
		Hint: "Add it to [databases], or a \"*\" entry for any name."}
}

// NoDatabaseUser is for a client of a database without a user of its own while auth_type is any.
func NoDatabaseUser(name string) *Error {
	return &Error{bounced: true, theirs: "bouncer config error", Severity: SeverityFatal, Code: InvalidAuthorization,
		Message: fmt.Sprintf("database %q has no user to log in to the server with", name),
		Detail:  "With auth_type any, the client's user name is ignored.", Hint: "Set user for the database."}
}

// DatabaseDisabled is for a new client of a database that DISABLE closed. PgBouncer's text.
func DatabaseDisabled(name string) *Error {
	return &Error{bounced: true, Severity: SeverityFatal, Code: CannotConnectNow, Message: fmt.Sprintf(disabledFormat, name),
		Hint: "ENABLE on the console lets clients in again."}
}

const disabledFormat = "database %q is disabled"

// DisabledDatabase returns the name in the message of DatabaseDisabled or AuthDatabaseDisabled, and "" for any other message.
func DisabledDatabase(message string) (name string) {
	if _, err := fmt.Sscanf(strings.TrimPrefix(message, "authentication "), disabledFormat, &name); err != nil {
		return ""
	}
	return name
}

// NoServerPassword is for a login to a server that asks for more than is known of the user's password.
func NoServerPassword(user string) *Error {
	return &Error{bounced: true, theirs: "server login failed: wrong password type", Severity: SeverityFatal, Code: InvalidAuthorization,
		Message: fmt.Sprintf("the server asks for a password of user %q, and none is configured", user),
		Detail: "An md5 hash works only if the server asks for md5. A SCRAM verifier works only if the server has the same one, and a client " +
			"has logged in as this user with scram-sha-256.",
		Hint: "Set password in the database's section, or a plaintext password in the user's section of [users]."}
}

// NotSupportedByFencepost ends the message of UnsupportedServerMethod, so that it is recognised where only the text is kept.
const NotSupportedByFencepost = "which Fencepost does not support"

// UnsupportedServerMethod is for a server that asks user to log in with a method that Fencepost does not implement.
func UnsupportedServerMethod(user, method string) *Error {
	return &Error{unsupportedMethod: true, Severity: SeverityFatal, Code: InvalidAuthorization,
		Message: fmt.Sprintf("the server asks user %q to log in with %s, %s", user, method, NotSupportedByFencepost),
		Hint:    "In the server's pg_hba.conf, give connections from Fencepost a method that uses a password or a certificate, such as scram-sha-256."}
}

// IsUnsupportedServerMethod reports whether e comes from UnsupportedServerMethod. e may be nil.
func (e *Error) IsUnsupportedServerMethod() bool { return e != nil && e.unsupportedMethod }

// NoCredentials is for a login to a server that could not begin, for password_command failed.
func NoCredentials(user string, cause error) *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: fmt.Sprintf("there is no password to log in to the server with as user %q", user),
		Detail: cause.Error(), Hint: "Run the user's password_command in a shell, as the user that Fencepost runs as. SHOW TOKENS has its state."}
}

// OtherVerifier is for a login to a server whose SCRAM verifier of the user is none that clients have proved to know.
func OtherVerifier(user string) *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization, isOtherVerifier: true,
		Message: fmt.Sprintf("the server has a different SCRAM verifier for user %q from the one that clients log in with", user),
		Detail:  "PostgreSQL makes a new verifier each time a password is set, even if the password is the same. It also shows another one if the password has expired.",
		Hint:    "Check the role's VALID UNTIL. Otherwise copy the user's verifier from pg_authid.rolpassword of that server again, and have a client log in."}
}

// IsAboutRolePassword reports whether a server login has failed because the role has another password now, or its password has expired.
func (e *Error) IsAboutRolePassword() bool { return e.Code == InvalidPassword || e.isOtherVerifier }

// TooManyLogins is for a connection that has to make room: too many have not proved who they are, most of them from its address.
func TooManyLogins() *Error {
	return &Error{Severity: SeverityFatal, Code: TooManyConnections, Message: "too many connections are logging in",
		Hint: "Most of them come from this address. It is safe to retry."}
}

// ChannelBindingFailed is for a client that was shown another certificate than ours: somebody stands between.
func ChannelBindingFailed() *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: "SCRAM channel binding check failed",
		Hint: "The client reached this server by way of another TLS endpoint, such as a load balancer that ends TLS."}
}

// ChannelBindingStripped is for a client that never saw the offer of channel binding. PostgreSQL's code and text.
func ChannelBindingStripped() *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: "SCRAM channel binding negotiation error",
		Hint: "The client says that it received no offer of channel binding. Look for a proxy that ends TLS and removes the offer."}
}

// ServerUnbound is for a login to a server that cannot be bound to its certificate, where the settings require that.
func ServerUnbound() *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: "the server does not authenticate with channel binding",
		Hint: `server_channel_binding = "require" needs TLS and a rule with scram-sha-256 in the server's pg_hba.conf.`}
}

// PAMFailed is for a client that PAM refuses, or could not check. PostgreSQL's text.
func PAMFailed(user string) *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: fmt.Sprintf("PAM authentication failed for user %q", user),
		Hint: "Fencepost's log has the reason."}
}

// CertificateFailed is for a client whose certificate is not that of the user, or missing.
func CertificateFailed(user string, missing bool) *Error {
	e := &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: fmt.Sprintf("certificate authentication failed for user %q", user)}
	if missing {
		e.Message = "connection requires a valid client certificate"
	}
	return e
}

// NoRule is for a client that the rules (auth_hba_file) do not let in, whatever it shows; rejected: one of them says so.
func NoRule(user, database string, addr netip.Addr, tls, rejected bool) *Error {
	from, how := "[local]", "no encryption"
	if addr.IsValid() {
		from = addr.String()
	}
	if tls {
		how = "SSL encryption"
	}
	e := &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: fmt.Sprintf("no rule for host %q, user %q, database %q, %s", from, user, database, how),
		Hint: "The rules are in auth_hba_file."}
	if rejected {
		e.Message = "the rules reject" + strings.TrimPrefix(e.Message, "no rule for")
	}
	return e
}

// PeerFailed is for a client on the Unix socket whom the operating system knows as somebody else.
func PeerFailed(user string) *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: fmt.Sprintf("peer authentication failed for user %q", user)}
}

// LDAPFailed is for a client whose password the directory does not take, or that could not be asked. PostgreSQL's text.
func LDAPFailed(user string) *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: fmt.Sprintf("LDAP authentication failed for user %q", user),
		Hint: "Fencepost's log has the reason."}
}

// LookupFailed is for a login whose user could not be looked up (auth_query). The client is not told why: that is for the log.
func LookupFailed(cause error) *Error {
	e := &Error{bounced: true, theirs: "bouncer config error",
		Severity: SeverityFatal, Code: CannotConnectNow, Message: "the user could not be looked up",
		Detail: "auth_query failed, or no server answered it in time.", Hint: "Fencepost's log has the reason."}
	return e.WithCause(cause)
}

// AuthorizationIdentity is for a SASL login that names another user to act as.
func AuthorizationIdentity() *Error {
	return &Error{Severity: SeverityFatal, Code: FeatureUnsupported, Message: "client uses authorization identity, but it is not supported"}
}

// LoginFailed is the one answer to a login that failed, whatever the cause: nobody learns from it which users exist.
func LoginFailed(user string) *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidPassword,
		Message: fmt.Sprintf("password authentication failed for user %q", user),
		Hint:    "Check the user, the password and the database name; Fencepost's log has the reason."}
}

// NotAllowed is for a console login by a user in neither admin_users nor stats_users.
func NotAllowed() *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: "not allowed",
		Hint: "Add the user to admin_users or stats_users."}
}

// LoginTimeout is for a client that did not finish its login within client_login_timeout.
func LoginTimeout() *Error {
	return &Error{Severity: SeverityFatal, Code: ProtocolViolated, Message: "client_login_timeout",
		Hint: "The login took longer than client_login_timeout. Check the client and the network, or raise the setting."}
}

// LookupTimeout is LoginTimeout for a client that was still waiting for auth_query.
func LookupTimeout() *Error {
	e := LoginTimeout()
	e.Detail = "No server answered auth_query in time."
	e.Hint = "Fencepost's log has the reason."
	return e
}

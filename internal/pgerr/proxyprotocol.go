package pgerr

// ProxyHeaderMissing is for a connection from proxy_protocol_networks that does not begin with a PROXY header.
func ProxyHeaderMissing() *Error {
	return &Error{Severity: SeverityFatal, Code: ProtocolViolated, Message: "connections from this address must begin with a PROXY header",
		Hint: "Connect through the load balancer, let it send the header, or take this address out of proxy_protocol_networks."}
}

// ProxyHeaderUnexpected is for a PROXY header that comes from outside proxy_protocol_networks, or that is not at the start of its
// connection.
func ProxyHeaderUnexpected() *Error {
	return &Error{Severity: SeverityFatal, Code: ProtocolViolated, Message: "a PROXY header is not accepted here",
		Hint: "Only an address of proxy_protocol_networks may send one, once and before anything else."}
}

// ProxyHeaderInvalid is for a PROXY header that is malformed, too long or late. The argument says which.
func ProxyHeaderInvalid(why string) *Error {
	return &Error{Severity: SeverityFatal, Code: ProtocolViolated, Message: "invalid PROXY header: " + why,
		Hint: "Let the load balancer send version 1 or 2 of the PROXY protocol as soon as it has connected."}
}

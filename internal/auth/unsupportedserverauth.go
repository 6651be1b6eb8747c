package auth

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/internal/wire"
)

// unsupportedRequests names the methods that Fencepost lacks, by the code of their Authentication message (PostgreSQL manual,
// "Message Formats").
var unsupportedRequests = map[uint32]string{2: "Kerberos V5", 6: "SCM credentials", 7: "GSSAPI", 8: "GSSAPI", 9: "SSPI"}

// unsupportedMethod names the login method that a server's Authentication message asks for, if Fencepost lacks it. Otherwise it
// returns "".
func unsupportedMethod(request uint32, data []byte) string {
	switch request {
	case wire.AuthOk, wire.AuthCleartext, wire.AuthMD5, wire.AuthSASLContinue, wire.AuthSASLFinal:
		return ""
	case wire.AuthSASL:
		return unsupportedMechanisms(data)
	}
	if name, known := unsupportedRequests[request]; known {
		return name
	}
	return fmt.Sprintf("an unknown method (authentication request %d)", request)
}

// unsupportedMechanisms names the SASL mechanisms in a server's list. It returns "" if the list has SCRAM-SHA-256, with or without channel
// binding.
func unsupportedMechanisms(list []byte) string {
	offered := strings.FieldsFunc(string(list), func(c rune) bool { return c == 0 })
	switch {
	case slices.Contains(offered, mechanism), slices.Contains(offered, mechanismPlus):
		return ""
	case slices.Equal(offered, []string{"OAUTHBEARER"}):
		return "OAuth (SASL mechanism OAUTHBEARER)"
	}
	// The server chooses these names, so they are quoted and cut before they reach a log or a client.
	return fmt.Sprintf("the SASL mechanism %+.100q", strings.Join(offered, " or "))
}

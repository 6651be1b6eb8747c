package auth

import (
	"fmt"
	"net/netip"
	"testing"

	"fencepost/internal/auth/hba"
)

// In any file of two rules and a catch-all, the console's other name takes no condition away from a client.
func TestAliasOnlyAddsConditions(t *testing.T) {
	var lines []string
	for _, database := range []string{"fencepost", "pgbouncer", "fencepost,pgbouncer", "sameuser", "/^f"} {
		for _, method := range []string{"trust", "reject", "password", "scram-sha-256", "cert", "pam", "md5 clientcert=verify-ca"} {
			lines = append(lines, fmt.Sprintf("hostssl %s all all %s\n", database, method))
		}
	}
	for _, first := range lines {
		for _, second := range lines {
			for _, last := range []string{"", "host all all all trust", "host all all all md5", "host all all all reject"} {
				if lost := conditionLostByAlias(accessOf(t, first+second+last, "")); lost != "" {
					t.Fatalf("%s is lost with:\n%s", lost, first+second+last)
				}
			}
		}
	}
}

func conditionLostByAlias(a *ClientPolicy) string {
	c := hba.Client{User: "pgbouncer", Database: "fencepost", Addr: netip.IPv6Loopback(), TLS: true}
	alone, refusalAlone := a.RequirementsFor(c)
	c.Alias = "pgbouncer"
	both, refusal := a.RequirementsFor(c)
	switch {
	case refusal != nil:
	case refusalAlone != nil:
		return "the refusal"
	case both.Method < alone.Method, alone.NeedsSecret() && !both.NeedsSecret():
		return "the password"
	case alone.ExternalSecret != nil && both.ExternalSecret == nil:
		return "the other service"
	case alone.NeedsKnownUser(true) && !both.NeedsKnownUser(true) && !both.NeedsSecret():
		return "the list of users"
	case a.CheckCertificate(alone, nil, c.User) != nil && a.CheckCertificate(both, nil, c.User) == nil:
		return "the certificate"
	}
	return ""
}

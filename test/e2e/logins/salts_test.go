package logins

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/auth"
	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// saltOf returns the salt and the iterations that the server at addr shows a client.
func saltOf(t *testing.T, addr, user string) string {
	t.Helper()
	c := try.Get(Dial(addr))
	defer c.Terminate()
	Must(t, c.Write(StartupPacket(Version30, "user", user, "database", "transaction")))
	try.Get(c.Next())
	Must(t, c.Send(&pgproto3.SASLInitialResponse{AuthMechanism: "SCRAM-SHA-256", Data: []byte("n,,n=,r=abc")}))
	_, salt, isChallenge := strings.Cut(string(try.Get(c.Next()).Body), ",s=")
	Same(t, "the answer is a challenge", isChallenge, true)
	return salt
}

func TestUnknownUserKeepsItsSaltOverARestart(t *testing.T) {
	t.Parallel()
	settings := Settings{Host: Server(t, "15").Addr(), DBName: "postgres", Lines: []string{`auth_type = "scram-sha-256"`},
		Sections: fmt.Sprintf("[users.shop]\npassword = %q\n", try.Get(auth.NewVerifier("secret", "")))}
	p := StartPooler(t, settings)
	before := saltOf(t, p.Addr, "nobody")
	Must(t, p.Stop())
	Must(t, p.Start(t.Context()))
	Same(t, "the salt", saltOf(t, p.Addr, "nobody"), before)
	Same(t, "another installation has the same salt", saltOf(t, StartPooler(t, settings).Addr, "nobody") == before, false)
}

func TestUnknownUserHasOneSaltInAFleet(t *testing.T) {
	t.Parallel()
	verifier := try.Get(auth.NewVerifier("secret", ""))
	rules := scramExcept(t, fleet.Admin)
	l := StartFleet(t, fleet.Config{Members: 2, Change: func(_ int, settings product.Settings) {
		Must(t, settings.Add(fmt.Sprintf("[fencepost]\nauth_type = \"hba\"\nauth_hba_file = %q\n[users.shop]\npassword = %q\n", rules, verifier)))
	}})
	Same(t, "the salt", saltOf(t, l.Members[1].Addr, "nobody"), saltOf(t, l.Members[0].Addr, "nobody"))
}

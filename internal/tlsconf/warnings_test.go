package tlsconf

import (
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/testcert"
)

// Files that load but refuse all of a CA's certificates get a warning.
func TestWarnings(t *testing.T) {
	t.Parallel()
	now := time.Now().UTC()
	root := testcert.NewCADraft("root", nil)
	ca := testcert.NewCADraft("intermediate", root)
	list := func(signer *testcert.Draft, from, to time.Duration) []byte {
		l := root.NewList()
		l.Signer, l.ThisUpdate, l.NextUpdate = signer, now.Add(from), now.Add(to)
		return l.PEM()
	}
	good, expired := list(root, -time.Hour, 9*time.Hour), list(root, -3*time.Hour, -time.Hour)
	for want, c := range map[string]struct{ cas, lists []byte }{
		"":                                 {root.PEM(), slices.Concat(expired, good)},
		`add the certificate of "CN=root"`: {ca.PEM(), nil},
		`"CN=root" that expired on`:        {root.PEM(), expired},
		"expires on":                       {root.PEM(), list(root, -time.Hour, time.Minute)},
		"not valid before":                 {root.PEM(), list(root, time.Minute, 9*time.Hour)},
		"signature":                        {root.PEM(), list(ca, -time.Hour, 9*time.Hour)},
		`no list of "CN=intermediate"`:     {slices.Concat(root.PEM(), ca.PEM()), good},
	} {
		f := Files{CA: parseBundle(c.cas), CRL: string(c.lists)}
		if got := MissingRootCAWarning(f) + CRLWarning(f, now); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

package tlsconf

import (
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/testcert"
	"fencepost/test/kit/saved"
)

func TestFilesAsSaved(t *testing.T) {
	a := testcert.New(t)
	pair, list := a.Issue("proxy", nil), a.Revoke(time.Now().Add(time.Hour))
	for name, form := range saved.Forms {
		k, cert := Keeper{Make: Settings.ForClients}, form.Copy(t, pair.Cert)
		if err := k.Apply(Settings{Mode: VerifyCA, CertFile: cert, KeyFile: form.Copy(t, pair.Key), CAFile: cert, CRLFile: form.Copy(t, list)}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// encoding/pem would skip the block after the second mark, and with it a list of revoked certificates.
func TestJoinedFilesAreRefused(t *testing.T) {
	a := testcert.New(t)
	pair := a.Issue("proxy", nil)
	joined := saved.Form(func(text string) string { return "\ufeff" + text + "\ufeff" + text })
	k := Keeper{Make: Settings.ForClients}
	err := k.Apply(Settings{Mode: VerifyCA, CertFile: pair.Cert, KeyFile: pair.Key, CAFile: a.CA, CRLFile: joined.Copy(t, a.Revoke(time.Now().Add(time.Hour)))})
	if err == nil || !strings.Contains(err.Error(), "byte order mark") {
		t.Errorf("%v, want an error that names the mark", err)
	}
}

package tlsconf

import (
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

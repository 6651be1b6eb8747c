package source

import (
	"testing"

	"fencepost/internal/config"
	"fencepost/soak/rig/testcert"
	"fencepost/test/kit/saved"
)

// Kubeconfigs, tokens, certificates and keys are read in every form.
func TestFilesAsSaved(t *testing.T) {
	pair := testcert.New(t).Issue("client", nil)
	for name, form := range saved.Forms {
		t.Run(name, func(t *testing.T) {
			dir, cert, key := t.TempDir(), form.Copy(t, pair.Cert), form.Copy(t, pair.Key)
			if _, err := newWeb(config.Source{CAFile: cert, CertFile: cert, KeyFile: key}, "127.0.0.1:1"); err != nil {
				t.Error(err)
			}
			form.Write(t, dir+"/token", "s3cret\n")
			a, err := readKubeconfigs([]string{form.Write(t, dir+"/config", "current-context: c\n"+
				"contexts: [{name: c, context: {cluster: k, user: u}}]\n"+
				"clusters: [{name: k, cluster: {server: 'https://127.0.0.1:1', certificate-authority: '"+cert+"'}}]\n"+
				"users: [{name: u, user: {tokenFile: token, client-certificate: '"+cert+"', client-key: '"+key+"'}}]\n")}, "")
			if err != nil {
				t.Fatal(err)
			}
			w, err := a.newClient(nil)
			if err != nil {
				t.Fatal(err)
			}
			if token, err := w.bearer(); token != "s3cret" || err != nil {
				t.Errorf("token %q, %v", token, err)
			}
		})
	}
}

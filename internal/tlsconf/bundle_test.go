package tlsconf

import (
	"testing"

	"fencepost/soak/rig/testcert"
)

func TestHostsShareOneBundle(t *testing.T) {
	t.Parallel()
	ours, other := testcert.New(t), testcert.New(t)
	k := Keeper{Make: Settings.ForServers}
	a, b, c := Host{"a", 1}, Host{"b", 1}, Host{"c", 1}
	err := k.ApplyHosts(map[Host]Settings{a: {Mode: VerifyFull, CAFile: ours.CA}, b: {Mode: VerifyCA, CAFile: ours.CA}, c: {Mode: VerifyCA, CAFile: other.CA}})
	if err != nil {
		t.Fatal(err)
	}
	hosts := k.Hosts()
	if hosts[a].Config().RootCAs != hosts[b].Config().RootCAs {
		t.Error("one bundle is loaded twice")
	}
	if hosts[a].Config().RootCAs.Equal(hosts[c].Config().RootCAs) {
		t.Error("different bundles are taken for one")
	}
}

package tlsconf

import (
	"bytes"
	"os"
	"runtime"
	"testing"

	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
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

// The files of every host are read again every few seconds. A bundle that is known must not be decoded for each.
func TestKnownBundleIsNotDecodedAgain(t *testing.T) {
	const certificates = 500
	s := Settings{Mode: VerifyCA, CAFile: testcert.New(t).CA}
	try.To(os.WriteFile(s.CAFile, bytes.Repeat(try.Get(os.ReadFile(s.CAFile)), certificates), 0o600))
	inUse := try.Get(s.Read())
	if n := testing.AllocsPerRun(3, func() { try.Get(s.Read()) }); n >= certificates {
		t.Errorf("%v allocations", n)
	}
	runtime.KeepAlive(inUse)
}

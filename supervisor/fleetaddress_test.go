package supervisor

import (
	"net/netip"
	"strings"
	"testing"
)

func TestDefaultBind(t *testing.T) {
	t.Parallel()
	own := []netip.Addr{netip.MustParseAddr("172.17.0.1"), netip.MustParseAddr("10.0.0.10")}
	for join, want := range map[string]string{
		"":                             "0.0.0.0:7946",
		"fleet.test:8000":              "0.0.0.0:8000",
		"10.0.0.9:7946":                "0.0.0.0:7946",
		"10.0.0.9:7946 10.0.0.10:7947": "10.0.0.10:7947",
	} {
		if got, err := defaultBind(strings.Fields(join), own); err != nil || got.String() != want {
			t.Errorf("join %q: %v, %v; want %s", join, got, err, want)
		}
	}
}

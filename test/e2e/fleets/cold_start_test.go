package fleets

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

func TestMemberWithoutItsFleetsNameIsNotCutOffAtOnce(t *testing.T) {
	t.Parallel()
	z := NewZone(t)
	sections := fmt.Sprintf("[fleet]\nsecret_key = 'c2l4dGVlbiBieXRlcyBvaw=='\nname = 'cold'\nbind = %q\njoin = ['fleet.test:7946']\nfleet_size = 3\n", FreeAddr(t))
	p := StartPooler(t, Settings{DBName: "app", Host: FreeAddr(t), Zone: z, Sections: sections})
	var page string
	Await(t, "the page tells of the other members", func() bool {
		page, _ = p.Get(t.Context(), "/")
		return strings.Contains(page, "is cut off") || strings.Contains(page, "has not found 2 other members yet")
	})
	if strings.Contains(page, "is cut off") {
		t.Error(page)
	}
}

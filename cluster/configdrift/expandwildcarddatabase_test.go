package configdrift

import (
	"fmt"
	"testing"
	"time"
)

func TestEntryIsComparedWithTheWildcardOfOthers(t *testing.T) {
	for dbname, want := range map[string]string{"shop": "", "old": "databases.shop.dbname[{old [b]} {shop [a]}] true"} {
		members := []MemberSettings{
			{"a", map[string]string{DatabaseListKey: "*", "databases.*.dbname": "*"}},
			{"b", map[string]string{DatabaseListKey: "*\nshop", "databases.*.dbname": "*", "databases.shop.dbname": dbname}},
		}
		var got string
		for _, d := range FindDifferences(time.Time{}, members, nil) {
			got += fmt.Sprint(d.Key, d.Values, d.AffectsWriteRouting())
		}
		if got != want {
			t.Errorf("dbname %s: %s", dbname, got)
		}
	}
}

package drift

import (
	"fmt"
	"testing"
	"time"
)

func TestEntryIsComparedWithTheWildcardOfOthers(t *testing.T) {
	for dbname, want := range map[string]string{"shop": "", "old": "databases.shop.dbname[{old [b]} {shop [a]}] true"} {
		members := []Member{
			{"a", map[string]string{Databases: "*", "databases.*.dbname": "*"}},
			{"b", map[string]string{Databases: "*\nshop", "databases.*.dbname": "*", "databases.shop.dbname": dbname}},
		}
		var got string
		for _, d := range Compare(time.Time{}, members, nil) {
			got += fmt.Sprint(d.Key, d.Values, d.RisksData())
		}
		if got != want {
			t.Errorf("dbname %s: %s", dbname, got)
		}
	}
}

package watch

import (
	"fmt"
	"slices"
	"testing"

	"fencepost/internal/catalog"
	"fencepost/internal/mono"
)

func TestOldDiscoveriesAreMerged(t *testing.T) {
	w := newWatch()
	done(take(t, w, 0), with(t, "SELECT 1"), 0, nil)
	for i := 1; i <= 2*maxDiscoveries; i++ {
		done(take(t, w, float64(9*i)), with(t, fmt.Sprintf("SET app.n%d = 1", i)), 0, nil)
	}
	all := w.DiscoveriesAfter(mono.Of(start))
	if len(all) != maxDiscoveries {
		t.Fatalf("%d discoveries", len(all))
	}
	if oldest := all[0]; oldest.CreatedAfter != mono.Of(start) || !slices.Contains(oldest.Code[catalog.TrustedRead].Settings, "app.n1") {
		t.Errorf("the first discovery is lost: %+v", oldest)
	}
}

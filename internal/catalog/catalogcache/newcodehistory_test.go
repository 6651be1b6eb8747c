package catalogcache

import (
	"fmt"
	"slices"
	"testing"

	"fencepost/internal/catalog"
	"fencepost/internal/monotime"
)

func TestOldDiscoveriesAreMerged(t *testing.T) {
	w := newWatch()
	done(take(t, w, 0), with(t, "SELECT 1"), 0, nil)
	for i := 1; i <= 2*maxNewCodeEvents; i++ {
		done(take(t, w, float64(9*i)), with(t, fmt.Sprintf("SET app.n%d = 1", i)), 0, nil)
	}
	all := w.NewCodeAfter(monotime.FromTime(start))
	if len(all) != maxNewCodeEvents {
		t.Fatalf("%d discoveries", len(all))
	}
	if oldest := all[0]; oldest.CreatedAfter != monotime.FromTime(start) || !slices.Contains(oldest.Effects[catalog.UninspectedRead].ChangedSettings, "app.n1") {
		t.Errorf("the first discovery is lost: %+v", oldest)
	}
}

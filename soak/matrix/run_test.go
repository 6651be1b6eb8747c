package matrix

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/soak/matrix/arm"
	"fencepost/soak/matrix/world"
	"fencepost/soak/rig/product"
)

// TestRun plays two cells on real servers and looks at what is left of them. The event is a crash, because a fast machine ends a
// switchover before it counts as a time without a writer.
func TestRun(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	var out strings.Builder
	o := DefaultOptions()
	o.Events, o.Arms, o.PerEvent, o.Short = []string{world.KindCrash}, []string{arm.Fencepost, arm.Direct}, 1, true
	o.Clients, o.Before, o.OutDir, o.Out = 6, 500*time.Millisecond, t.TempDir(), &out
	o.Binary = product.Prebuilt()
	r, err := Run(ctx, o)
	if err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	for _, p := range r.Problems(&o) {
		if !strings.Contains(p, "polled only") { // tests of other packages run at the same time
			t.Errorf("%s\n%s", p, out.String())
		}
	}
	for _, c := range r.Cells {
		res := c.Result
		if res == nil || res.Writes < 20 || !res.HasNew || len(res.Unavailable) != o.Clients || res.NoWriter <= 0 || c.Old == c.New || len(c.Steps) < 3 {
			t.Errorf("%s: %+v %+v", c.name(), c, res)
		}
	}
	if c := r.Cells[0]; c.Arm != arm.Fencepost || c.Elections == 0 {
		t.Errorf("Fencepost's console told of no election: %+v", c)
	}
	kept, err := os.ReadFile(filepath.Join(o.OutDir, "accounts", r.Cells[1].name()+".json"))
	if err != nil || !strings.Contains(string(kept), "takes writes") || !strings.Contains(string(kept), `"Acked":true`) {
		t.Errorf("what the verdict was drawn from: %v\n%.2000s", err, kept)
	}
	before := out.Len()
	if again, err := Run(ctx, o); err != nil || len(again.Cells) != 2 || strings.Contains(out.String()[before:], "[1/") {
		t.Errorf("played again: %v\n%s", err, out.String()[before:])
	}
}

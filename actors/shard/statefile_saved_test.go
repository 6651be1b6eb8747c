package shard

import (
	"testing"
	"time"

	"fencepost/internal/role"
	"fencepost/test/kit/saved"
)

// An editor that has saved the state file or the notice costs neither.
func TestStateFileAsSaved(t *testing.T) {
	path, floor := t.TempDir()+"/state", role.Floor{SystemID: 7, Generation: 1, Timeline: 3}
	if err := writeState(path, &state{floor: floor}); err != nil {
		t.Fatal(err)
	}
	if err := writeNotice(path+noticeSuffix, &KeptNotice{Generation: 2, Posted: time.Now()}); err != nil {
		t.Fatal(err)
	}
	for name, form := range saved.Forms {
		if s, err := readState(form.Copy(t, path), "main"); err != nil || s.floor != floor {
			t.Errorf("%s: %+v, %v", name, s, err)
		}
		if n, err := readNotice(form.Copy(t, path+noticeSuffix)); err != nil || n.Generation != 2 {
			t.Errorf("%s: %+v, %v", name, n, err)
		}
	}
}

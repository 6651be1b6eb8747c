package supervisor

import (
	"os"
	"testing"

	"fencepost/soak/rig/try"
)

// TestMain keeps the default state files of these tests out of the user's directories.
func TestMain(m *testing.M) {
	dir := try.Get(os.MkdirTemp("", "fencepost-state-"))
	defer os.RemoveAll(dir)
	try.To(os.Setenv("STATE_DIRECTORY", dir))
	m.Run()
}

// Package cancel tests cancel requests, and what they may do to a commit that waits for its standby.
package cancel

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

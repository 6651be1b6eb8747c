// Package pooling tests the pools: their limits and time limits, draining, deferred BEGIN and the event loops.
package pooling

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

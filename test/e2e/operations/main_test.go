// Package operations tests the operator's tools: the console, the status page, check, explain, top and soak.
package operations

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

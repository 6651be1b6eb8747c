// Package panics plants panics in a Fencepost under load. It builds its own program from the sources, with package trap added.
package panics

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

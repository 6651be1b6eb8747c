// Package dropin tests Fencepost in PgBouncer's place: its settings file, flags, signals and errors.
package dropin

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

// Package fleets tests several members together, also with those of earlier releases.
package fleets

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

// Package reads tests reads on standbys.
package reads

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

// Package failover tests one process in front of a primary and its standbys: elections, promotions and cluster managers.
package failover

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

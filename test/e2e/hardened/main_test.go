// Package hardened tests Fencepost's own SQL in databases where the names of pg_catalog are shadowed, or its privileges are revoked.
package hardened

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

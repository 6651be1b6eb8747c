// Package sessions tests session state on shared connections: settings, roles, sequences, LISTEN and the catalog.
package sessions

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

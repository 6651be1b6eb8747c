// Package statements tests prepared statements on shared connections.
package statements

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

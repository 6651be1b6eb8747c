// Package recovery tests what becomes of a request whose server connection is lost: replay and resolve_commits.
package recovery

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

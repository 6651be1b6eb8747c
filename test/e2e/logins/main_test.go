// Package logins tests authentication, TLS and the PROXY header.
package logins

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

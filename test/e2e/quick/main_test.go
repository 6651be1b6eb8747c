// Package priority has the end-to-end tests of make test: one plain case of each main feature. They need only one version of PostgreSQL,
// no other tool and no privileges. The neighbouring packages test each subject in depth.
package quick

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

// anyVersion is Debian's version of PostgreSQL. Where it is missing, another one takes its place.
const anyVersion = "15"

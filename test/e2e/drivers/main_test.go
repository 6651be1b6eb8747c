// Package drivers tests psql, pgbench, pgx, psycopg and frameworks, directly and through Fencepost.
package drivers

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

// Package protocol tests the wire protocol: startup, pipelines, COPY, large and bad messages, and clients that vanish.
package protocol

import (
	"testing"

	"fencepost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

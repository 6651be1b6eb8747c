package product

import (
	"context"
	"os"

	"fencepost/soak/rig/program"
)

// Build returns the file given. If that is "", it builds Fencepost into dir, with the further arguments of go build.
func Build(ctx context.Context, given, dir string, args ...string) (string, error) {
	return program.Binary(ctx, given, dir, "fencepost/cmd/fencepost", args...)
}

// Prebuilt returns the program that make has built for all tests, or "" if a test has to build its own.
func Prebuilt() string { return os.Getenv("FENCEPOST_E2E_PROGRAM") }

package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
)

func TestInstall(t *testing.T) {
	path := t.TempDir()
	t.Setenv("FENCEPOST_PG_CACHE", t.TempDir())
	t.Setenv("PATH", path)
	i := slices.IndexFunc(pgcluster.Versions(), func(v string) bool { return !pgcluster.Available(v) })
	if i < 0 {
		t.Skip("the system has every version")
	}
	lacking := pgcluster.Versions()[i]
	micromamba := func(script string) {
		try.Must(t, os.WriteFile(filepath.Join(path, "micromamba"), []byte("#!/bin/sh\nPATH=/usr/bin:/bin\n"+script), 0o755))
	}
	if err := install(t.Context(), lacking); !errors.Is(err, pgcluster.ErrMissing) {
		t.Errorf("without micromamba: %v", err)
	}
	micromamba(`mkdir -p "$5/bin"; touch "$5/bin/postgres"; echo no such package; exit 1`)
	for range 2 {
		if err := install(t.Context(), lacking); err == nil || !strings.Contains(err.Error(), "no such package") || pgcluster.Available(lacking) {
			t.Errorf("an installation that fails: %v", err)
		}
	}
	micromamba(`mkdir -p "$5/bin"; touch "$5/bin/postgres"`)
	if err := install(t.Context(), lacking); err != nil || !pgcluster.Available(lacking) {
		t.Errorf("an installation that succeeds: %v", err)
	}
}

// Package fetch provides the drivers and the earlier releases that tests and soak runs use. Each has a pinned version.
//
// The first call downloads or builds it, which can take minutes. The result is kept in the user's cache folder, or in the folder
// that FENCEPOST_E2E_CACHE names.
package fetch

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"fencepost/soak/rig/pgcluster"
)

// cached returns a folder of the cache that fill has filled once.
func cached(name string, fill func(dir string) error) (string, error) {
	cache := os.Getenv("FENCEPOST_E2E_CACHE")
	if cache == "" {
		dir, err := os.UserCacheDir()
		if err != nil {
			return "", fmt.Errorf("no place for %s: %w; set FENCEPOST_E2E_CACHE", name, err)
		}
		cache = filepath.Join(dir, "fencepost-e2e")
	}
	dir := filepath.Join(cache, name)
	if err := pgcluster.Once(context.Background(), dir, fill); err != nil {
		return "", fmt.Errorf("fetch %s: %w", name, err)
	}
	return dir, nil
}

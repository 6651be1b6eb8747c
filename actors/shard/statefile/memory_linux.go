package statefile

import "golang.org/x/sys/unix"

// isInMemory reports whether dir is on a file system that has no disk.
func isInMemory(dir string) bool {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil {
		return false
	}
	kind := uint32(stat.Type) // Its type differs between processors.
	return kind == unix.TMPFS_MAGIC || kind == unix.RAMFS_MAGIC
}

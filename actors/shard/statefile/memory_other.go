//go:build !linux

package statefile

// isInMemory returns false, so only temporaryDirs count as erased by a reboot.
func isInMemory(string) bool { return false }

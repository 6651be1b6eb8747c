package statefile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// This file chooses the directories for default state files (decision 0130).

// ServiceDir is the StateDirectory of the systemd unit, and the container image's mount point for a volume.
const ServiceDir = "/var/lib/fencepost"

// temporaryDirs are emptied by a reboot on most systems, even where they are on a disk.
var temporaryDirs = []string{"/tmp", "/private/tmp", "/run", "/var/run", "/private/var/run", "/dev"}

// folders are the directories in which a process looks for state files.
type folders struct {
	searched []string
	// writable is the one of them that gets the process's own files, or "". It may not exist yet.
	writable string
	// problem says why a restart or a reboot would lose those files, or is nil.
	problem error
}

// findFolders chooses the directories, and creates none. logfile is the setting of that name.
func findFolders(logfile string) (f folders) {
	var failures []string
	isUsable := func(dir string) bool {
		f.searched = append(f.searched, dir)
		err := checkWritable(nearestExisting(dir))
		if err != nil {
			failures = append(failures, err.Error())
		}
		return err == nil
	}
	// Whoever names a directory for state has chosen it, and does not want the files of other directories.
	for _, dir := range namedDirs() {
		if isUsable(dir) {
			f.writable = dir
			return f
		}
	}
	var temporary string
	for _, dir := range conventionalDirs(logfile) {
		switch {
		case !isUsable(dir):
		case isErasedByReboot(dir):
			temporary = cmp.Or(temporary, dir)
		default:
			f.writable = cmp.Or(f.writable, dir)
		}
	}
	switch {
	case f.writable != "":
	case temporary != "": // It still outlasts a restart of the process.
		f.writable = temporary
		f.problem = fmt.Errorf("only %s can be written, and a reboot erases it", temporary)
	default:
		f.problem = fmt.Errorf("no directory can be written (%s)", cmp.Or(strings.Join(failures, "; "), "HOME is not set"))
	}
	return f
}

// namedDirs returns the directories that the environment names for state.
func namedDirs() (dirs []string) {
	if ofSystemd, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":"); filepath.IsAbs(ofSystemd) {
		dirs = append(dirs, ofSystemd)
	}
	if xdg := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(xdg) {
		dirs = append(dirs, filepath.Join(xdg, "fencepost"))
	}
	return dirs
}

// conventionalDirs lists the other candidates, the preferred one first. The service's directory comes before the home directory, because in
// a container the home directory is not on a volume.
func conventionalDirs(logfile string) (dirs []string) {
	if _, err := os.Stat(ServiceDir); err == nil {
		dirs = append(dirs, ServiceDir)
	}
	for _, home := range homeDirs() {
		dirs = append(dirs, filepath.Join(home, ".local", "state", "fencepost"))
	}
	if dir := logDir(logfile); dir != "" {
		dirs = append(dirs, dir)
	}
	return dirs
}

// homeDirs returns $HOME. If that belongs to another user, as it does after the setting "user" has taken effect, the home directory of the
// process's own user comes first.
func homeDirs() []string {
	home := os.Getenv("HOME")
	if !filepath.IsAbs(home) {
		return nil
	}
	if isOfAnotherUser(home) {
		if own, err := user.LookupId(strconv.Itoa(os.Geteuid())); err == nil && filepath.IsAbs(own.HomeDir) && !isMissing(own.HomeDir) {
			return []string{own.HomeDir, home}
		}
	}
	return []string{home}
}

// logDir returns the directory of the log file. It returns "" if a reboot erases that directory, or if the log is a device or a pipe.
func logDir(logfile string) string {
	if info, err := os.Stat(logfile); logfile == "" || err == nil && !info.Mode().IsRegular() {
		return ""
	}
	dir, err := filepath.Abs(filepath.Dir(logfile))
	if err != nil || isErasedByReboot(dir) {
		return ""
	}
	return dir
}

func isErasedByReboot(dir string) bool {
	dir = nearestExisting(dir)
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		dir = target
	}
	isBelow := func(temporary string) bool { return strings.HasPrefix(dir+"/", temporary+"/") }
	return slices.ContainsFunc(temporaryDirs, isBelow) || isInMemory(dir)
}

// nearestExisting returns dir if it exists, and otherwise the directory in which its creation would begin.
func nearestExisting(dir string) string {
	for isMissing(dir) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return dir
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// isOfAnotherUser reports whether path exists and belongs to another user than the process's.
func isOfAnotherUser(path string) bool {
	info, err := os.Stat(path)
	return err == nil && int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid()
}

func checkWritable(dir string) error {
	if err := unix.Access(dir, unix.W_OK|unix.X_OK); err != nil {
		return fmt.Errorf("write to %s: %w", dir, err)
	}
	return nil
}

package connurl

import (
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
)

// groupAndOthers are the permissions that libpq forbids for a key and for the password file.
const groupAndOthers fs.FileMode = 0o077

// pathInHomeDir joins the user's home directory and path. Like libpq, it reads the password database if HOME is unset or empty. It
// returns "" if there is no home directory.
func pathInHomeDir(path string) string {
	home := os.Getenv("HOME")
	if home == "" {
		account, err := user.LookupId(strconv.Itoa(os.Geteuid()))
		if err != nil {
			return ""
		}
		home = account.HomeDir
	}
	return absolutePath(home + "/" + path)
}

// pathOrLibpqDefault returns the path that a parameter names or, if that is empty, the path of defaultName in ~/.postgresql.
func pathOrLibpqDefault(named, defaultName string) string {
	if named != "" {
		return absolutePath(named)
	}
	return pathInHomeDir(filepath.Join(".postgresql", defaultName))
}

func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// absolutePath makes a path absolute, so that it stays valid in a settings file that is written to another directory. filepath.Abs
// would also remove each "..", and so name another file if a symbolic link precedes it.
func absolutePath(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	dir, err := os.Getwd()
	if err != nil {
		return path
	}
	return strings.TrimSuffix(dir, "/") + "/" + strings.TrimPrefix(path, "./")
}

// absolutePaths splits a list of paths at its colons, and makes each path absolute. Like OpenSSL, it skips empty entries.
func absolutePaths(list string) (paths []string) {
	for _, path := range filepath.SplitList(list) {
		if path != "" {
			paths = append(paths, absolutePath(path))
		}
	}
	return paths
}

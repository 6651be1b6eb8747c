package tlsconf

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// A setting for CAs or CRLs may list several files and directories, separated by colons. A URL needs that for sslcrldir, and for
// sslrootcert=system (decision 0137).

// OpenSSL finds only those files of a directory that openssl rehash has named. Any other file in it must not be trusted.
var (
	hashedCAName  = regexp.MustCompile(`^[0-9a-f]{8}\.\d+$`)
	hashedCRLName = regexp.MustCompile(`^[0-9a-f]{8}\.r\d+$`)
)

// JoinPathList makes the value of Settings.CAFile or Settings.CRLFile of absolute paths of files and directories.
func JoinPathList(paths []string) string { return strings.Join(paths, string(filepath.ListSeparator)) }

// HasHashedCAs reports whether OpenSSL would find a CA in a directory.
func HasHashedCAs(dir string) bool {
	files, _ := hashedFiles(dir, hashedCAName) // OpenSSL finds none in a directory that it cannot read.
	return files != nil
}

// readPathList returns the joined contents of a list's files, and of the files with a hashed name in its directories.
func readPathList(list string, hashedName *regexp.Regexp) ([]byte, error) {
	paths := filepath.SplitList(list)
	if _, err := os.Stat(list); err == nil || !filepath.IsAbs(paths[len(paths)-1]) { // A file's name may contain a colon.
		paths = []string{list}
	}
	var files []string
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			files = append(files, path)
			continue
		}
		found, err := hashedFiles(path, hashedName)
		if err != nil {
			return nil, fmt.Errorf("cannot be read: %w", cause(err))
		}
		files = append(files, found...)
	}
	switch len(files) {
	case 0:
		return nil, errors.New("is a directory without hashed file names: name a file, or run openssl rehash on the directory")
	case 1:
		return readText(files[0])
	}
	var joined []byte
	for _, file := range files {
		text, err := readPEM(file)
		if err != nil {
			return nil, fmt.Errorf("includes %s, which %w", file, err)
		}
		joined = append(joined, text...)
		joined = append(joined, '\n')
	}
	return joined, nil
}

// readCRLs reads the files of Settings.CRLFile.
func readCRLs(list string) ([]byte, error) {
	text, err := readPathList(list, hashedCRLName)
	if err != nil {
		return nil, err
	}
	return text, checkPEM(text)
}

// hashedFiles returns the paths of a directory's files with a hashed name. Like OpenSSL, it skips links to files that were removed.
func hashedFiles(dir string, hashedName *regexp.Regexp) (files []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if !hashedName.MatchString(entry.Name()) {
			continue
		}
		path := dir + "/" + entry.Name() // filepath.Join would remove a ".." that follows a symbolic link.
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			files = append(files, path)
		}
	}
	return files, err
}

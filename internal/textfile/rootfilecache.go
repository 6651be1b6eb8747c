package textfile

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"
)

// A process that starts as root and changes its user reads its files again later: at each reload, and to see whether a certificate was
// renewed. It therefore caches the files that root has read and that the new user cannot read. Decision 0057.

// cachedFile is a file as root saw it.
type cachedFile struct {
	info fs.FileInfo
	data []byte
}

// rootFileCache has the files that were read as root, by path.
var rootFileCache struct {
	sync.Mutex // guards what follows; nothing else is locked while it is held
	files      map[string]cachedFile
	isKeeping  bool
}

// StartCachingAsRoot makes ReadOrUseRootCache cache each file that it reads, until StopCachingAsRoot is called.
func StartCachingAsRoot() {
	rootFileCache.Lock()
	defer rootFileCache.Unlock()
	rootFileCache.files = map[string]cachedFile{}
	rootFileCache.isKeeping = true
}

// StopCachingAsRoot must be called after the change of user. It removes the files that the process can still read from the cache.
func StopCachingAsRoot() {
	rootFileCache.Lock()
	defer rootFileCache.Unlock()
	rootFileCache.isKeeping = false
	maps.DeleteFunc(rootFileCache.files, func(path string, _ cachedFile) bool {
		f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // A secret may have come from a named pipe.
		if err == nil {
			f.Close()
		}
		return !errors.Is(err, fs.ErrPermission)
	})
}

// RootCachedPaths returns the sorted paths of the files that the process cannot read any more, and for which it uses the contents that root
// read at the start.
func RootCachedPaths() []string {
	rootFileCache.Lock()
	defer rootFileCache.Unlock()
	return slices.Sorted(maps.Keys(rootFileCache.files))
}

// ReadOrUseRootCache reads the file at path with the given function. If permission is denied, it returns the contents that were cached as
// root instead, if there are any. It does not use the cache if the file has visibly changed, because the old contents would hide a new key
// or the removal of a user. The caller owns the result.
func ReadOrUseRootCache(path string, read func(path string) ([]byte, error)) ([]byte, error) {
	data, err := read(path)
	switch {
	case err == nil:
		updateRootCache(path, data)
	case errors.Is(err, fs.ErrPermission):
		rootFileCache.Lock()
		file, isKept := rootFileCache.files[path]
		rootFileCache.Unlock()
		if isKept && !file.hasChanged(path) {
			return bytes.Clone(file.data), nil
		}
	}
	return data, err
}

// updateRootCache records a successful read. Until StopCachingAsRoot, it caches the file. Afterwards it removes the file from the cache,
// because the file has become readable.
func updateRootCache(path string, data []byte) {
	rootFileCache.Lock()
	defer rootFileCache.Unlock()
	if !rootFileCache.isKeeping {
		delete(rootFileCache.files, path)
		return
	}
	if info, err := os.Stat(path); err == nil {
		rootFileCache.files[path] = cachedFile{info, bytes.Clone(data)}
	}
}

// hasChanged reports whether the file at path differs from the cached file in identity, size or modification time. It returns false if the
// file cannot be examined, as in a directory that only root may enter.
func (f cachedFile) hasChanged(path string) bool {
	now, err := os.Stat(path)
	if err != nil {
		return false
	}
	return !os.SameFile(now, f.info) || now.Size() != f.info.Size() || !now.ModTime().Equal(f.info.ModTime())
}

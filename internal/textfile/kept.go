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

// A process that starts as root and changes its user reads its files again and again: at each reload, and to see whether a certificate
// was renewed. So it keeps what root has read and the new user cannot. Decision 0057.

// keptFile is a file as root saw it.
type keptFile struct {
	info fs.FileInfo
	data []byte
}

// kept has the files by path.
var kept struct {
	sync.Mutex // guards what follows; nothing else is locked while it is held
	files      map[string]keptFile
	isKeeping  bool
}

// StartKeeping makes Fetch keep what it reads, until StopKeeping.
func StartKeeping() {
	kept.Lock()
	defer kept.Unlock()
	kept.files, kept.isKeeping = map[string]keptFile{}, true
}

// StopKeeping is called after the change of user. It forgets the files that the process can still read.
func StopKeeping() {
	kept.Lock()
	defer kept.Unlock()
	kept.isKeeping = false
	maps.DeleteFunc(kept.files, func(path string, _ keptFile) bool {
		f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // A secret may have come from a named pipe.
		if err == nil {
			f.Close()
		}
		return !errors.Is(err, fs.ErrPermission)
	})
}

// Kept lists the files for which the contents of the start stand in, sorted.
func Kept() []string {
	kept.Lock()
	defer kept.Unlock()
	return slices.Sorted(maps.Keys(kept.files))
}

// Fetch returns what read returns for path. If permission is denied, it returns the kept contents instead, unless the file is seen to
// have changed: then old contents would hide a new key or a removed user. The caller owns the result.
func Fetch(path string, read func(path string) ([]byte, error)) ([]byte, error) {
	data, err := read(path)
	switch {
	case err == nil:
		noteRead(path, data)
	case errors.Is(err, fs.ErrPermission):
		kept.Lock()
		file, isKept := kept.files[path]
		kept.Unlock()
		if isKept && !file.hasChanged(path) {
			return bytes.Clone(file.data), nil
		}
	}
	return data, err
}

// noteRead keeps a file that root has read. Later it forgets one that has become readable.
func noteRead(path string, data []byte) {
	kept.Lock()
	defer kept.Unlock()
	if !kept.isKeeping {
		delete(kept.files, path)
		return
	}
	if info, err := os.Stat(path); err == nil {
		kept.files[path] = keptFile{info, bytes.Clone(data)}
	}
}

// hasChanged is false where nobody can tell, as in a directory that only root may enter.
func (f keptFile) hasChanged(path string) bool {
	now, err := os.Stat(path)
	if err != nil {
		return false
	}
	return !os.SameFile(now, f.info) || now.Size() != f.info.Size() || !now.ModTime().Equal(f.info.ModTime())
}

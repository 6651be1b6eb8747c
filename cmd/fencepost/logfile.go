package main

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"

	"golang.org/x/term"
)

// logFile is where the log goes: standard error, or a file that is opened anew when it was moved away (SIGHUP, as logrotate sends it).
type logFile struct {
	path string
	mu   sync.Mutex // guards file
	file *os.File
}

// openLog opens path to append to it; "" is standard error.
func openLog(path string) (*logFile, error) {
	if path == "" {
		return &logFile{file: os.Stderr}, nil
	}
	f, err := appendTo(path)
	return &logFile{path: path, file: f}, err
}

// appendTo does not wait for the reader of a named pipe.
func appendTo(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY|syscall.O_NONBLOCK, 0o640)
	if errors.Is(err, syscall.ENXIO) { // The pipe has no reader yet. Opened for reading too, it keeps the lines until one comes.
		f, err = os.OpenFile(path, os.O_RDWR, 0)
	}
	if err != nil {
		return nil, fmt.Errorf("logfile: %w", err)
	}
	return f, nil
}

func (l *logFile) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.file.Write(p)
}

// reopen goes on in a file of the same name. Where none can be opened the old one stays. It blocks while a write does.
func (l *logFile) reopen() error {
	if l.path == "" {
		return nil
	}
	f, err := appendTo(l.path)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file.Close()
	l.file = f
	return nil
}

func (l *logFile) terminal() bool { return term.IsTerminal(int(l.file.Fd())) }

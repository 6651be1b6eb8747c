// Package logfaults picks the faults of this process and its machine out of its own log, so that a fault needs no rule of its own to
// reach the status page (docs/dev/decisions/0116-general-signs-of-trouble.md).
package logfaults

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"fencepost/internal/pgerr"
	"fencepost/internal/safetext"
	"fencepost/internal/seldom"
)

const (
	// Lasts is how long a fault is reported. One that persists is logged again within this time.
	Lasts = seldom.Pause + 10*time.Second

	maxFaults    = 16
	maxTextBytes = 400
)

// Resource is what the operating system could not provide.
type Resource string

// The resources.
const (
	DiskSpace Resource = "disk space"
	Storage   Resource = "storage"
	Memory    Resource = "memory"
	Ports     Resource = "ports"
)

var endings = map[string]Resource{
	syscall.ENOSPC.Error():  DiskSpace,
	syscall.EDQUOT.Error():  DiskSpace,
	syscall.EROFS.Error():   Storage,
	syscall.EIO.Error():     Storage,
	syscall.ENOMEM.Error():  Memory,
	syscall.ENOBUFS.Error(): Memory,

	"connect: " + syscall.EADDRNOTAVAIL.Error(): Ports,
}

// Lacking returns the resource that an error's text blames, or "". Only its end counts, because clients choose the names before that.
// A server's errors do not match, because the C library capitalizes these words.
func Lacking(text string) Resource {
	if strings.Contains(text, "[::1]") { // Without IPv6, this address of localhost gives EADDRNOTAVAIL too.
		return ""
	}
	text = strings.TrimSuffix(text, " (SQLSTATE "+pgerr.CannotConnectNow+")") // A pool wraps its failed logins so.
	for ending, resource := range endings {
		if strings.HasSuffix(text, ": "+ending) {
			return resource
		}
	}
	return ""
}

// LacksFiles reports whether an error's text says that the process or the system has no file descriptor left.
func LacksFiles(text string) bool { return strings.Contains(text, syscall.EMFILE.Error()) }

// Fault is the last occurrence of a log event. Its texts are safe to print on one line.
type Fault struct {
	At    time.Time
	Event string
	// Error may quote a client, unless Lacks is set.
	Error string
	Lacks Resource
}

// Log collects faults. The zero value is empty, and a nil Log stays so. It is safe for any goroutine.
type Log struct {
	mu     sync.Mutex // guards faults; nothing blocks while it is held
	faults []Fault
}

// Write takes one line of JSON, and always reports success. It keeps the warnings and errors that blame a resource, and the errors
// with a count, which are those that repeat until somebody acts.
func (l *Log) Write(line []byte) (int, error) {
	isError := bytes.HasPrefix(line, []byte(`{"level":"error"`))
	if !isError && !bytes.HasPrefix(line, []byte(`{"level":"warn"`)) {
		return len(line), nil
	}
	var fields struct {
		Message, Error string
		Count          int
	}
	_ = json.Unmarshal(line, &fields) // A field of another type stays empty.
	if Lacking(fields.Error) != "" || isError && fields.Count > 0 {
		l.Add(fields.Message, fields.Error)
	}
	return len(line), nil
}

// Add notes a fault, also one that cannot be logged.
func (l *Log) Add(event, errorText string) {
	if l == nil {
		return
	}
	fault := Fault{At: time.Now(), Event: short(event), Error: short(errorText), Lacks: Lacking(errorText)}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faults = slices.DeleteFunc(l.faults, func(f Fault) bool { return f.Event == fault.Event })
	l.faults = append(l.faults, fault)
	l.faults = slices.Delete(l.faults, 0, max(0, len(l.faults)-maxFaults))
}

// Recent returns a copy of the faults that are younger than Lasts, the oldest first.
func (l *Log) Recent() []Fault {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.faults), func(f Fault) bool { return time.Since(f.At) >= Lasts })
}

// short keeps the end, where a wrapped error has its cause.
func short(text string) string {
	if len(text) > maxTextBytes {
		text = "..." + text[len(text)-maxTextBytes:]
	}
	return safetext.Line(strings.ToValidUTF8(text, "?"))
}

// Package logfaults finds faults of this process and its machine by reading the process's own log. A fault therefore reaches the status
// page without a diagnosis rule of its own (docs/dev/decisions/0116-general-signs-of-trouble.md).
package logfaults

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"fencepost/internal/loglimit"
	"fencepost/internal/pgerr"
	"fencepost/internal/safetext"
)

const (
	// ReportDuration is how long a fault is reported after it was logged. A fault that persists is logged again within this time.
	ReportDuration = loglimit.MinInterval + 10*time.Second

	maxFaults    = 16
	maxTextBytes = 400
)

// UnavailableOSResource is a kind of resource that the operating system could not provide.
type UnavailableOSResource string

// The resources.
const (
	DiskSpace UnavailableOSResource = "disk space"
	Storage   UnavailableOSResource = "storage"
	Memory    UnavailableOSResource = "memory"
	Ports     UnavailableOSResource = "ports"
)

var resourceByErrorSuffix = map[string]UnavailableOSResource{
	syscall.ENOSPC.Error():  DiskSpace,
	syscall.EDQUOT.Error():  DiskSpace,
	syscall.EROFS.Error():   Storage,
	syscall.EIO.Error():     Storage,
	syscall.ENOMEM.Error():  Memory,
	syscall.ENOBUFS.Error(): Memory,

	"connect: " + syscall.EADDRNOTAVAIL.Error(): Ports,
}

// ExhaustedResource returns the resource that an error's text blames, or "". Only the end of the text is matched, because the text before
// it can contain names that clients choose. Errors from a PostgreSQL server do not match, because the C library capitalizes these messages.
func ExhaustedResource(text string) UnavailableOSResource {
	if strings.Contains(text, "[::1]") { // Without IPv6, this address of localhost gives EADDRNOTAVAIL too.
		return ""
	}
	text = strings.TrimSuffix(text, " (SQLSTATE "+pgerr.CannotConnectNow+")") // A pool adds this suffix to the error of a failed login.
	for ending, resource := range resourceByErrorSuffix {
		if strings.HasSuffix(text, ": "+ending) {
			return resource
		}
	}
	return ""
}

// IsOutOfFileDescriptors reports whether an error's text says that the process or the system has no file descriptor left.
func IsOutOfFileDescriptors(text string) bool { return strings.Contains(text, syscall.EMFILE.Error()) }

// Fault is the last occurrence of a log event. Its texts are safe to print on one line.
type Fault struct {
	At    time.Time
	Event string
	// Error is the error's text. It may quote a client's statement, unless Lacks is set. Lacks is the result of ExhaustedResource for that
	// text.
	Error string
	Lacks UnavailableOSResource
}

// Collector collects the faults of this process and its machine from the process's own log, for the status page. The zero value is empty,
// and a nil *Collector always stays empty. It is safe for concurrent use.
type Collector struct {
	mu     sync.Mutex // guards faults; nothing blocks while it is held
	faults []Fault
}

// Write takes one log line in JSON, and always reports success. It keeps warnings and errors that say that the operating system has run out
// of a resource (ExhaustedResource). It also keeps errors with a count field, because those errors repeat until somebody acts.
func (l *Collector) Write(line []byte) (int, error) {
	isError := bytes.HasPrefix(line, []byte(`{"level":"error"`))
	if !isError && !bytes.HasPrefix(line, []byte(`{"level":"warn"`)) {
		return len(line), nil
	}
	var fields struct {
		Message, Error string
		Count          int
	}
	_ = json.Unmarshal(line, &fields) // A field of an unexpected type stays empty.
	if ExhaustedResource(fields.Error) != "" || isError && fields.Count > 0 {
		l.Add(fields.Message, fields.Error)
	}
	return len(line), nil
}

// Add records a fault directly, which also works for a fault that cannot be logged. It replaces an earlier fault with the same event.
func (l *Collector) Add(event, errorText string) {
	if l == nil {
		return
	}
	fault := Fault{At: time.Now(), Event: sanitizeKeepingTail(event), Error: sanitizeKeepingTail(errorText), Lacks: ExhaustedResource(errorText)}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faults = slices.DeleteFunc(l.faults, func(f Fault) bool { return f.Event == fault.Event })
	l.faults = append(l.faults, fault)
	l.faults = slices.Delete(l.faults, 0, max(0, len(l.faults)-maxFaults))
}

// Recent returns a copy of the faults that are younger than ReportDuration, the oldest first.
func (l *Collector) Recent() []Fault {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.faults), func(f Fault) bool { return time.Since(f.At) >= ReportDuration })
}

// sanitizeKeepingTail makes text safe to print on one line. It shortens a long text at the front, because a wrapped error has its cause at
// the end.
func sanitizeKeepingTail(text string) string {
	if len(text) > maxTextBytes {
		text = "..." + text[len(text)-maxTextBytes:]
	}
	return safetext.SanitizeLine(strings.ToValidUTF8(text, "?"))
}

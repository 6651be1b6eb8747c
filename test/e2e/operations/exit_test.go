package operations

import (
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	. "fencepost/test/e2e"
)

// The clients of a single process have no pooler from its last drain until the next one starts.
func TestTimedExitWaitsForNoHTTPRequest(t *testing.T) {
	l := NewLab(t, "18")
	unfinished, err := net.Dial("tcp", l.Pooler.HTTP)
	Must(t, err)
	defer unfinished.Close()
	_, err = io.WriteString(unfinished, "GET /readyz HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 1\r\n\r\n") // The body never comes.
	Must(t, err)
	_, err = l.Pooler.Get(t.Context(), "/readyz") // The server has now accepted the earlier connection too.
	Must(t, err)

	began := time.Now()
	Must(t, l.Pooler.Signal(syscall.SIGTERM))
	<-l.Pooler.Process().Done()
	if took := time.Since(began); took >= time.Second {
		t.Errorf("the exit took %s", took)
	}
}

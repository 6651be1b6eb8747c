package e2e

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"fencepost/soak/rig/try"
)

// A departure is a way for a client to go.
type departure struct {
	name string
	go_  func(*raw)
}

var departures = []departure{{"terminate", (*raw).close}, {"fin", (*raw).fin}, {"rst", (*raw).Reset}}

// close says goodbye.
func (c *raw) close() { c.Terminate() }

// fin closes the sending half without a word; what still arrives is left unread.
func (c *raw) fin() { c.CloseWrite() }

// cancel asks for the cancel of what the session runs, with tail appended to the packet, and waits for the close.
func (c *raw) cancel(addr string, tail ...byte) error {
	return cancelKey(addr, c.PID, c.Secret, tail...)
}

func cancelKey(addr string, pid uint32, secret []byte, tail ...byte) error {
	_, err := silentCancel(addr, pid, secret, tail...)
	if err != nil && !gone(err) {
		return fmt.Errorf("cancel: %w", err)
	}
	return nil
}

// silentCancel sends a CancelRequest and returns how much came back before the connection was closed.
func silentCancel(addr string, pid uint32, secret []byte, tail ...byte) (_ int64, err error) {
	defer try.Catch(&err)
	nc := try.Get(net.DialTimeout("tcp", addr, patience))
	defer nc.Close()
	p := binary.BigEndian.AppendUint32(nil, uint32(12+len(secret)))
	p = binary.BigEndian.AppendUint32(p, 80877102)
	p = binary.BigEndian.AppendUint32(p, pid)
	p = append(append(p, secret...), tail...)
	try.To(nc.SetDeadline(time.Now().Add(patience)))
	try.Get(nc.Write(p))
	return io.Copy(io.Discard, nc)
}

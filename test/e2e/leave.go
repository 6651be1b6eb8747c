package e2e

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"fencepost/soak/rig/try"
)

// A Departure is a way for a client to go.
type Departure struct {
	Name string
	Go   func(*Raw)
}

// Departures are all ways for a client to go.
var Departures = []Departure{{"terminate", (*Raw).Terminate}, {"fin", (*Raw).Fin}, {"rst", (*Raw).Reset}}

// Fin closes the sending half without a word; what still arrives is left unread.
func (c *Raw) Fin() { c.CloseWrite() }

// Cancel asks for the cancel of what the session runs, with tail appended to the packet, and waits for the close.
func (c *Raw) Cancel(addr string, tail ...byte) error {
	return CancelKey(addr, c.PID, c.Secret, tail...)
}

// CancelKey sends a CancelRequest with any key, and waits for the close.
func CancelKey(addr string, pid uint32, secret []byte, tail ...byte) error {
	_, err := SilentCancel(addr, pid, secret, tail...)
	if err != nil && !Gone(err) {
		return fmt.Errorf("cancel: %w", err)
	}
	return nil
}

// SilentCancel sends a CancelRequest and returns how much came back before the connection was closed.
func SilentCancel(addr string, pid uint32, secret []byte, tail ...byte) (_ int64, err error) {
	defer try.Catch(&err)
	nc := try.Get(net.DialTimeout("tcp", addr, Patience))
	defer nc.Close()
	p := binary.BigEndian.AppendUint32(nil, uint32(12+len(secret)))
	p = binary.BigEndian.AppendUint32(p, 80877102)
	p = binary.BigEndian.AppendUint32(p, pid)
	p = append(append(p, secret...), tail...)
	try.To(nc.SetDeadline(time.Now().Add(Patience)))
	try.Get(nc.Write(p))
	return io.Copy(io.Discard, nc)
}

// PeerBits is a peer_id in the process id of a key.
func PeerBits(id uint32) uint32 { return id&0xff<<16 | id&0xff00 }

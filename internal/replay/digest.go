package replay

import (
	"crypto/sha256"
	"hash"

	"fencepost/internal/wire"
)

// digest is a hash of the results that a server has sent in one transaction.
//
// It leaves out ParameterStatus, NoticeResponse and NotificationResponse. A server may send those at any time, for reasons that have
// nothing to do with the statement, such as a reload of its configuration (PostgreSQL's manual, "Asynchronous Operations" in the
// chapter on the protocol). A transaction that is repeated on the same data would not get them again.
type digest struct {
	hash    hash.Hash
	scanner wire.Scanner
	// skipping is set while the scanner is inside a message that is left out.
	skipping bool
}

// reset begins a new digest. It allocates only the first time.
func (d *digest) reset() {
	if d.hash == nil {
		d.hash = sha256.New()
	}
	d.hash.Reset()
	d.scanner.Reset()
}

// add takes the next bytes of the server's messages, which may begin and end anywhere in a message.
func (d *digest) add(p []byte) {
	for len(p) > 0 {
		if d.scanner.AtBoundary() {
			d.skipping = isAsynchronous(p[0])
		}
		_, n, err := d.scanner.Next(p)
		if err != nil {
			// Without message boundaries every byte counts, so that no difference is missed.
			d.hash.Write(p)
			return
		}
		if !d.skipping {
			d.hash.Write(p[:n])
		}
		p = p[n:]
	}
}

func (d *digest) sum() []byte { return d.hash.Sum(nil) }

func isAsynchronous(messageType byte) bool {
	switch messageType {
	case wire.MsgParameterStatus, wire.MsgNoticeResponse, wire.MsgNotificationResponse:
		return true
	}
	return false
}

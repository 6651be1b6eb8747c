package load

import (
	"sync/atomic"
	"time"
)

// owner is a session as pg_stat_activity knows it: by its application_name.
type owner struct {
	busy atomic.Bool // the server may hold a transaction or be at work for it
	left atomic.Int64
	// said: it left with Terminate, so what it had sent before is carried out, as a server would.
	said atomic.Bool
	how  atomic.Pointer[string] // it left
}

// goneFor is how long ago the session ended, negative if it has not.
func (o *owner) goneFor() time.Duration {
	if t := o.left.Load(); t != 0 {
		return time.Since(time.Unix(0, t))
	}
	return -1
}

// leave notes the end of a session, and how it came.
func (o *owner) leave(how string) {
	o.how.Store(&how)
	o.left.Store(time.Now().UnixNano())
}

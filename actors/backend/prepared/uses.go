package prepared

import (
	"bytes"
	"encoding/binary"
	"slices"

	"fencepost/internal/cacheline"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// use is a Bind or Describe that was sent under a name of ours. An error about it must speak of the client's.
type use struct {
	position uint32 // in the Conversation
	e        *entry
	o        *owned
}

// use notes that the next message names e for o.
func (c *Cache) use(e *entry, o *owned) {
	if c.missed != e {
		c.counts.Hits++
	}
	c.missed, e.held = nil, c.held
	if c.newest != e {
		c.unlink(e)
		c.link(e)
	}
	if c.uses == nil {
		c.uses = cacheline.NewList[use]()
	}
	if len(c.uses) == cap(c.uses) { // a pipeline may never come to rest
		c.uses = slices.Grow(slices.Delete(c.uses, 0, max(c.answering(), 0)), len(c.uses)/2)
	}
	_, next := c.Conversation.Positions()
	c.uses = append(c.uses, use{next, e, o})
}

// answering is the index of the last use that the server has come to, -1 if there is none.
func (c *Cache) answering() int {
	head, _ := c.Conversation.Positions()
	i := 0
	for i < len(c.uses) && int32(c.uses[i].position-head) <= 0 {
		i++
	}
	return i - 1
}

// Misnames reports whether the body of an ErrorResponse speaks of a statement by our name. Two do: that of a Bind with another number of
// parameters, and that of a statement which a function has dropped.
func (c *Cache) Misnames(body []byte) bool {
	if len(c.uses) == 0 {
		return false
	}
	f, _ := wire.ErrorFields(body)
	if code := string(f.Code); code != pgerr.ProtocolViolated && code != pgerr.InvalidStatementName {
		return false
	}
	i := c.answering()
	return i >= 0 && bytes.Contains(body, []byte(c.uses[i].e.name))
}

// Renamed is the ErrorResponse for the client in place of one that Misnames, before Answered is told of it.
func (c *Cache) Renamed(body []byte) []byte {
	if f, _ := wire.ErrorFields(body); string(f.Code) == pgerr.InvalidStatementName {
		c.Distrust()
	}
	u := c.uses[c.answering()]
	body = bytes.ReplaceAll(body, []byte(u.e.name), []byte(u.o.name))
	return append(binary.BigEndian.AppendUint32([]byte{wire.MsgErrorResponse}, uint32(4+len(body))), body...)
}

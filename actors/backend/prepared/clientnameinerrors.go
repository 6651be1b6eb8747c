package prepared

import (
	"bytes"
	"encoding/binary"
	"slices"

	"fencepost/internal/cacheline"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// statementUse is a Bind or Describe that was sent with Fencepost's name for the statement. An error about the message must show the
// client's name instead.
type statementUse struct {
	position uint32 // the message's position in the Conversation
	entry    *cacheEntry
	owner    *owned
}

// recordUse records that the next message names the cached server statement e in place of the client's statement o, so that an error about
// the message can show the client's name.
func (c *Cache) recordUse(e *cacheEntry, o *owned) {
	if c.missed != e {
		c.counts.Hits++
	}
	c.missed = nil
	e.lastUsedLease = c.held
	if c.newest != e {
		c.unlink(e)
		c.pushNewest(e)
	}
	if c.uses == nil {
		c.uses = cacheline.NewAlignedSlice[statementUse]()
	}
	if len(c.uses) == cap(c.uses) { // a pipeline may never become idle
		c.uses = slices.Grow(slices.Delete(c.uses, 0, max(c.currentUseIndex(), 0)), len(c.uses)/2)
	}
	_, next := c.Conversation.PendingPositions()
	c.uses = append(c.uses, statementUse{next, e, o})
}

// currentUseIndex returns the index in c.uses of the last message that the server has reached, or -1 if there is none.
func (c *Cache) currentUseIndex() int {
	head, _ := c.Conversation.PendingPositions()
	i := 0
	for i < len(c.uses) && int32(c.uses[i].position-head) <= 0 {
		i++
	}
	return i - 1
}

// ErrorHasInternalName reports whether the body of an ErrorResponse contains Fencepost's name for a statement. Two errors do: the error for
// a Bind with the wrong number of parameters, and the error for a statement that a function has deallocated.
func (c *Cache) ErrorHasInternalName(body []byte) bool {
	if len(c.uses) == 0 {
		return false
	}
	f, _ := wire.ErrorFields(body)
	if code := string(f.Code); code != pgerr.ProtocolViolated && code != pgerr.InvalidStatementName {
		return false
	}
	i := c.currentUseIndex()
	return i >= 0 && bytes.Contains(body, []byte(c.uses[i].entry.name))
}

// ErrorWithClientName returns an ErrorResponse in which the client's name for the statement replaces Fencepost's name. Call it only if
// ErrorHasInternalName is true, and before the error is passed to Answered.
func (c *Cache) ErrorWithClientName(body []byte) []byte {
	if f, _ := wire.ErrorFields(body); string(f.Code) == pgerr.InvalidStatementName {
		c.InvalidateAll()
	}
	u := c.uses[c.currentUseIndex()]
	body = bytes.ReplaceAll(body, []byte(u.entry.name), []byte(u.owner.name))
	return append(binary.BigEndian.AppendUint32([]byte{wire.MsgErrorResponse}, uint32(4+len(body))), body...)
}

package session

import "fencepost/internal/wire"

// Marks stand in the queue of open messages for those of the extended protocol that the relay has sent of its own or
// rewritten (package prepared). They are answered and skipped like the messages they are.
const (
	ClientParse      byte = 0x80 + iota // the client's Parse
	ClientClose                         // the client's Close
	InjectedParse                       // our Parse: the client does not see its answer
	InjectedClose                       // our Close, likewise
	ClientDescribe                      // the client's Describe of the unnamed statement
	Refused                             // a Bind or Parse that fails: the client sees another error instead
	InjectedDescribe                    // our Describe of a statement that was parsed anew
	Deallocate                          // the client's Query DEALLOCATE name, sent as a Close of nothing and a Sync: CloseComplete means CommandComplete
)

// IsMark reports whether an open message is one of these.
func IsMark(m byte) bool { return m >= ClientParse }

// SentMarked notes a message with a mark. Nothing may be marked while the server skips (Skipping), or when the accounting
// is uncertain (Pinned).
func (t *Tracker) SentMarked(mark byte) {
	t.unsynced = true
	t.open.push(mark)
	t.marked++
	if edits(mark) {
		t.edited++
	} else if mark == ClientDescribe {
		t.told++
	}
}

// edits reports whether the answer to a message does not reach the client as it is.
func edits(mark byte) bool {
	switch mark {
	case InjectedParse, InjectedClose, Refused, InjectedDescribe, Deallocate:
		return true
	}
	return false
}

func (t *Tracker) unmark(m byte) {
	switch m {
	case InjectedParse, InjectedClose, Refused, InjectedDescribe, Deallocate:
		t.edited--
		t.marked--
	case ClientDescribe:
		t.told--
		t.marked--
	case ClientParse, ClientClose:
		t.marked--
	}
}

func (t *Tracker) strikeMarked(head, one, other byte) bool {
	if head == 0 || head != one && head != other {
		return false
	}
	t.unmark(head)
	t.open.pop()
	return true
}

// Opened notes a BEGIN of which the tracker hears nothing else: what is sent next is skipped, or runs inside its block.
func (t *Tracker) Opened() { t.status = wire.TxOpen }

// Open reports whether a message of type typ, without a mark, is unanswered.
func (t *Tracker) Open(typ byte) bool {
	for i := range t.open.n {
		if t.open.at(i) == typ {
			return true
		}
	}
	return false
}

// ReadyMayFollow reports whether the next CommandComplete may be the last one before a ReadyForQuery that the server already owes.
// Nothing obliges the server to send such a CommandComplete any earlier than that ReadyForQuery.
func (t *Tracker) ReadyMayFollow() bool {
	if t.pinned {
		return false
	}
	switch t.head() {
	case wire.MsgQuery:
		return true
	case wire.MsgExecute:
		return t.open.n > 1 && t.open.at(1) == wire.MsgSync
	}
	return false
}

// Batch is the number of Syncs sent that count.
func (t *Tracker) Batch() uint32 { return t.batch }

// Marked is the number of open messages with a mark.
func (t *Tracker) Marked() int { return int(t.marked) }

// Edits reports whether an answer is still to come that the client must not get as it is.
func (t *Tracker) Edits() bool { return t.edited > 0 && !t.pinned }

// Watched reports whether an answer is still to come that is edited, or whose body must be read.
func (t *Tracker) Watched() bool { return t.edited+t.told > 0 }

// Head is the oldest open message: its type or mark, 0 if none.
func (t *Tracker) Head() byte { return t.head() }

// Running reports whether something is unanswered that runs a statement or ends a transaction. A server keeps the answer to a mere Parse or
// Bind until more comes.
func (t *Tracker) Running() bool {
	if t.open.n == 0 {
		return t.pinned
	}
	return t.pinned || t.Open(wire.MsgExecute) || t.OwesReady()
}

// OwesReady reports whether a message is unanswered that the server answers with ReadyForQuery.
func (t *Tracker) OwesReady() bool {
	return t.Open(wire.MsgSync) || t.Open(wire.MsgQuery) || t.Open(wire.MsgFunctionCall)
}

// Positions are those of the oldest open message and of the next one to be sent, among all since Reset. They wrap around.
func (t *Tracker) Positions() (head, next uint32) {
	return t.open.popped, t.open.popped + uint32(t.open.n)
}

// InBlock reports whether a message sent now is either skipped or finds the transaction block that the server reported last: nothing
// is open that would tell of its end.
func (t *Tracker) InBlock() bool {
	return t.status == wire.TxOpen && !t.OwesReady()
}

// IsInjected reports whether an open message is one of Fencepost's own, whose answer the client does not get.
func IsInjected(m byte) bool {
	return m == InjectedParse || m == InjectedClose || m == InjectedDescribe
}

// OpenMessages returns the types or marks of the unanswered messages, oldest first.
func (t *Tracker) OpenMessages() []byte {
	open := make([]byte, t.open.n)
	for i := range t.open.n {
		open[i] = t.open.at(i)
	}
	return open
}

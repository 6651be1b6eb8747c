package listen

import (
	"slices"

	"fencepost/actors/channels"
	"fencepost/internal/pgerr"
)

// This file keeps the notifications that come from package channels until the client can take them. They arrive in the server's encoding.
// If the client has another, the server converts them first.

const (
	// maxUnread is how many bytes of notifications may wait for a client. The server sends all notifications of a transaction at once,
	// so they pile up through no fault of the client.
	maxUnread = 64 << 20
	// maxMemory is how much memory they may take for all clients together. Beyond it, each inbox that is not empty may have only an equal share.
	maxMemory = 256 << 20
	// minUnread may wait for a client whatever its share, until all together have twice maxMemory. A share counts a notification for
	// many clients in full, so without this a few clients that hold the memory would let an ordinary broadcast end all others.
	minUnread = 4 << 20
	// notificationCost is the memory of a notification beside its message, and entryCost that of its place in one inbox.
	notificationCost, entryCost = 48, 40
	// maxConversions is how many notifications one request converts.
	maxConversions = 256
	// deliveryBytes is about how much is written to the client at once.
	deliveryBytes = 64 << 10
)

// inbox has the notifications that wait for the end of a transaction, for their conversion, or for a client that does not read.
type inbox struct {
	queue []*channels.Notification
	// queuedBytes is the size of the messages in queue.
	queuedBytes int
	// ready has the first notifications of queue in the client's encoding.
	ready []channels.Conversion
	// conversionID is that of the unanswered request for those that follow, or 0.
	conversionID uint64
	// isClosed says that the session is to end, because too many notifications have waited or one could not be converted.
	isClosed bool
}

// notified takes notifications from Channels. Those of channels that the client has left are dropped.
func (l *Channels) notified(all []*channels.Notification) {
	for _, n := range all {
		isHandedOver, listens := l.channels[n.Channel]
		isWanted := listens && (isHandedOver || l.confirmed)
		if isWanted && !l.isClosed {
			l.queue = append(l.queue, n)
			l.count(n, 1)
		}
	}
}

// count notes that a notification enters the inbox, if step is 1, or leaves it, if step is -1.
func (l *Channels) count(n *channels.Notification, step int32) {
	wasEmpty := l.unread() == 0
	l.queuedBytes += int(step) * len(n.Message)
	l.countInbox(wasEmpty)
	memory := entryCost
	after := n.Inboxes.Add(step)
	if before := after - step; before == 0 || after == 0 {
		memory += notificationCost + len(n.Message)
	}
	l.Deps.NotificationBytes.Add(int64(step) * int64(memory))
}

// setDoubtful counts the memory of doubtful too.
func (l *Channels) setDoubtful(messages []byte) {
	l.Deps.NotificationBytes.Add(int64(len(messages) - len(l.doubtful)))
	wasEmpty := l.unread() == 0
	l.doubtful = messages
	l.countInbox(wasEmpty)
}

// unread is the size of all messages that wait.
func (l *Channels) unread() int { return l.queuedBytes + len(l.doubtful) }

// countInbox keeps the number of inboxes that are not empty.
func (l *Channels) countInbox(wasEmpty bool) {
	switch isEmpty := l.unread() == 0; {
	case wasEmpty && !isEmpty:
		l.Deps.FilledInboxes.Add(1)
	case isEmpty && !wasEmpty:
		l.Deps.FilledInboxes.Add(-1)
	}
}

// closeInbox drops all notifications that wait, and those that come later.
func (l *Channels) closeInbox() {
	for _, n := range l.queue {
		l.count(n, -1)
	}
	l.inbox = inbox{isClosed: true}
	l.setDoubtful(nil)
}

// Overflow returns an error, once, if too many notifications wait.
func (l *Channels) Overflow() *pgerr.Error {
	limit := maxUnread
	if total := l.Deps.NotificationBytes.Load(); total > maxMemory {
		share := maxMemory / max(int(l.Deps.FilledInboxes.Load()), 1)
		roomForMessages := max(share-len(l.queue)*(notificationCost+entryCost), 0)
		limit = min(limit, roomForMessages)
		if total <= 2*maxMemory {
			limit = max(limit, minUnread)
		}
	}
	if l.unread() <= limit {
		return nil
	}
	l.closeInbox()
	return pgerr.NotificationsUnread(limit)
}

// MakeReady extends ready up to the first notification that the server must convert, and asks for that conversion.
func (l *Channels) MakeReady() {
	for l.conversionID == 0 && len(l.ready) < len(l.queue) {
		rest := l.queue[len(l.ready):]
		if !l.needsConversion() || rest[0].IsASCII() {
			l.ready = append(l.ready, channels.Conversion{Message: rest[0].Message})
			continue
		}
		l.conversionID = l.Deps.NextID()
		l.Root.Send(l.Deps.Channels, &channels.Convert{
			ID:            l.conversionID,
			From:          l.Self,
			Pool:          l.Route.Pool,
			Encoding:      l.clientEncoding,
			Notifications: slices.Clone(rest[:min(len(rest), maxConversions)]),
		})
	}
}

// converted takes the answer to such a request.
func (l *Channels) converted(m *channels.Converted) {
	if m.ID != l.conversionID { // The client has changed its encoding since.
		return
	}
	l.conversionID = 0
	if m.Results != nil {
		l.ready = append(l.ready, m.Results...)
		return
	}
	// The connection that listens is gone. Either the client has left its channels, or it is told that it has missed notifications.
	for _, n := range l.queue[len(l.ready):] {
		l.count(n, -1)
	}
	l.queue = slices.Delete(l.queue, len(l.ready), len(l.queue))
}

// Deliver sends a client that is between transactions what is ready, as fast as it reads. An error ends the session.
func (l *Channels) Deliver() *pgerr.Error {
	for len(l.ready) > 0 && l.Conn.Queued() == 0 {
		out, e := l.takeReady()
		if len(out) > 0 {
			l.Conn.Write(out)
		}
		if e != nil {
			l.closeInbox()
			return e
		}
	}
	if len(l.queue) == 0 {
		l.inbox = inbox{isClosed: l.isClosed}
	}
	return nil
}

// takeReady removes the messages for one write. It stops with an error at a notification that could not be converted, unless the client
// has left that channel: the server would not have sent it then.
func (l *Channels) takeReady() (out []byte, e *pgerr.Error) {
	taken := 0
	for taken < len(l.ready) && len(out) < deliveryBytes && e == nil {
		original, result := l.queue[taken], l.ready[taken]
		if result.Err == nil {
			out = append(out, result.Message...)
		} else if _, listens := l.channels[original.Channel]; listens {
			e = result.Err
		}
		l.count(original, -1)
		taken++
	}
	clear(l.queue[:taken])
	clear(l.ready[:taken])
	l.queue = l.queue[taken:]
	l.ready = l.ready[taken:]
	return out, e
}

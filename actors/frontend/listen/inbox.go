package listen

import (
	"slices"

	"fencepost/actors/channels"
	"fencepost/internal/pgerr"
)

// This file queues the notifications that come from package channels until the client can take them. They arrive in the server's encoding.
// If the client uses another encoding, the server converts them first.

const (
	// maxUnreadBytes is how many bytes of notifications may wait for a client. The server sends all notifications of a transaction at once,
	// so they pile up through no fault of the client.
	maxUnreadBytes = 64 << 20
	// maxTotalBytes is how much memory the notifications of all clients may take together. Above this total, each non-empty inbox is
	// limited to an equal share of maxTotalBytes.
	maxTotalBytes = 256 << 20
	// guaranteedUnreadBytes may wait for a client whatever its share, until the total for all clients exceeds twice maxTotalBytes. A
	// notification for many clients counts in full against each client's share. Without this minimum, an ordinary broadcast would
	// disconnect all other clients while a few clients hold the memory.
	guaranteedUnreadBytes = 4 << 20
	// notificationCost is the memory that a notification takes in addition to its message, in bytes. entryCost is the memory of its entry
	// in one inbox.
	notificationCost, entryCost = 48, 40
	// maxConversions is how many notifications one request converts.
	maxConversions = 256
	// deliveryBytes is roughly how many bytes are written to the client at once.
	deliveryBytes = 64 << 10
)

// inbox queues the notifications that wait for the end of a transaction, for conversion to the client's encoding, or for the client to
// read.
type inbox struct {
	queue []*channels.Notification
	// queuedBytes is the size of the messages in queue.
	queuedBytes int
	// deliverable holds the first notifications of queue, converted to the client's encoding.
	deliverable []channels.Conversion
	// conversionID identifies the unanswered request to convert the next notifications of queue. It is 0 if there is no such request.
	conversionID uint64
	// isClosed says that the session is to end, because too many notifications have waited or one could not be converted.
	isClosed bool
}

// enqueueNotifications queues notifications from the Channels actor. It drops those for channels that the client no longer listens to.
func (l *Subscriptions) enqueueNotifications(all []*channels.Notification) {
	for _, n := range all {
		isHandedOver, listens := l.channels[n.Channel]
		isWanted := listens && (isHandedOver || l.listenerSawMarker)
		if isWanted && !l.isClosed {
			l.queue = append(l.queue, n)
			l.accountNotification(n, 1)
		}
	}
}

// accountNotification updates the memory counters for a notification that enters the inbox (step is 1) or leaves it (step is -1).
func (l *Subscriptions) accountNotification(n *channels.Notification, step int32) {
	wasEmpty := l.unreadBytes() == 0
	l.queuedBytes += int(step) * len(n.Message)
	l.updateNonEmptyInboxCount(wasEmpty)
	memory := entryCost
	after := n.Inboxes.Add(step)
	if before := after - step; before == 0 || after == 0 {
		memory += notificationCost + len(n.Message)
	}
	l.Deps.NotificationBytes.Add(int64(step) * int64(memory))
}

// setPossibleDuplicates replaces the notifications from the client's own server connection that are held back because the shared LISTEN
// connection may deliver them too. It updates the memory counters.
func (l *Subscriptions) setPossibleDuplicates(messages []byte) {
	l.Deps.NotificationBytes.Add(int64(len(messages) - len(l.possibleDuplicates)))
	wasEmpty := l.unreadBytes() == 0
	l.possibleDuplicates = messages
	l.updateNonEmptyInboxCount(wasEmpty)
}

// unreadBytes returns the size of all notification messages that wait for this client.
func (l *Subscriptions) unreadBytes() int { return l.queuedBytes + len(l.possibleDuplicates) }

// updateNonEmptyInboxCount updates the process's count of non-empty inboxes after this inbox has changed.
func (l *Subscriptions) updateNonEmptyInboxCount(wasEmpty bool) {
	switch isEmpty := l.unreadBytes() == 0; {
	case wasEmpty && !isEmpty:
		l.Deps.NonEmptyInboxes.Add(1)
	case isEmpty && !wasEmpty:
		l.Deps.NonEmptyInboxes.Add(-1)
	}
}

// closeInbox drops all notifications that wait, and those that come later.
func (l *Subscriptions) closeInbox() {
	for _, n := range l.queue {
		l.accountNotification(n, -1)
	}
	l.inbox = inbox{isClosed: true}
	l.setPossibleDuplicates(nil)
}

// CheckInboxOverflow closes the inbox and returns an error if too many notifications are waiting. It returns that error only once.
func (l *Subscriptions) CheckInboxOverflow() *pgerr.Error {
	limit := maxUnreadBytes
	if total := l.Deps.NotificationBytes.Load(); total > maxTotalBytes {
		share := maxTotalBytes / max(int(l.Deps.NonEmptyInboxes.Load()), 1)
		roomForMessages := max(share-len(l.queue)*(notificationCost+entryCost), 0)
		limit = min(limit, roomForMessages)
		if total <= 2*maxTotalBytes {
			limit = max(limit, guaranteedUnreadBytes)
		}
	}
	if l.unreadBytes() <= limit {
		return nil
	}
	l.closeInbox()
	return pgerr.NotificationBacklogFull(limit)
}

// ConvertQueuedNotifications makes queued notifications ready for delivery, in order. It stops at the first one that a server must convert
// to the client's encoding, and requests that conversion.
func (l *Subscriptions) ConvertQueuedNotifications() {
	for l.conversionID == 0 && len(l.deliverable) < len(l.queue) {
		rest := l.queue[len(l.deliverable):]
		if !l.needsConversion() || rest[0].IsASCII() {
			l.deliverable = append(l.deliverable, channels.Conversion{Message: rest[0].Message})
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

// onConverted handles the answer to a channels.Convert request.
func (l *Subscriptions) onConverted(m *channels.Converted) {
	if m.ID != l.conversionID { // The client has changed its encoding since the request.
		return
	}
	l.conversionID = 0
	if m.Results != nil {
		l.deliverable = append(l.deliverable, m.Results...)
		return
	}
	// The shared listening connection is gone. Either the client has unlistened its channels, or it gets an error about missed
	// notifications.
	for _, n := range l.queue[len(l.deliverable):] {
		l.accountNotification(n, -1)
	}
	l.queue = slices.Delete(l.queue, len(l.deliverable), len(l.queue))
}

// DeliverNotifications sends the deliverable notifications to the client, as fast as the client reads. The client must be between
// transactions. An error ends the session.
func (l *Subscriptions) DeliverNotifications() *pgerr.Error {
	for len(l.deliverable) > 0 && l.Conn.Queued() == 0 {
		out, e := l.takeDeliverable()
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

// takeDeliverable removes enough notifications from the inbox for one write, and returns their messages. It stops with an error at a
// notification that could not be converted. There is no error if the client has unlistened that channel, because PostgreSQL would not have
// sent the notification then.
func (l *Subscriptions) takeDeliverable() (out []byte, e *pgerr.Error) {
	taken := 0
	for taken < len(l.deliverable) && len(out) < deliveryBytes && e == nil {
		original, result := l.queue[taken], l.deliverable[taken]
		if result.Err == nil {
			out = append(out, result.Message...)
			l.hideAmbiguousSender(out[len(out)-len(result.Message):], l.session.Pins != 0)
		} else if _, listens := l.channels[original.Channel]; listens {
			e = result.Err
		}
		l.accountNotification(original, -1)
		taken++
	}
	clear(l.queue[:taken])
	clear(l.deliverable[:taken])
	l.queue = l.queue[taken:]
	l.deliverable = l.deliverable[taken:]
	return out, e
}

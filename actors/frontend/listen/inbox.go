package listen

import (
	"slices"

	"fencepost/actors/channels"
	"fencepost/internal/pgerr"
)

// This file keeps the notifications that come from package channels until the client can take them. They arrive in the server's encoding.
// If the client has another, the server converts them first.

const (
	// maxUnread is how many bytes of notifications may wait for a client.
	maxUnread = 4 << 20
	// maxUnconverted takes its place after a wait for a conversion. The server sends all notifications of a transaction before it reads
	// another query, so they pile up through no fault of the client. All clients share the memory of these notifications.
	maxUnconverted = 64 << 20
	// maxConversions is how many notifications one request converts.
	maxConversions = 256
	// deliveryBytes is about how much is written to the client at once.
	deliveryBytes = 64 << 10
)

// inbox has the notifications that wait for the end of a transaction, for their conversion, or for a client that does not read.
type inbox struct {
	queue []channels.Notification
	// queuedBytes is the size of the messages in queue.
	queuedBytes int
	// ready has the first notifications of queue in the client's encoding.
	ready []channels.Conversion
	// conversionID is that of the unanswered request for those that follow, or 0.
	conversionID uint64
	// hasBacklog is set from such a request until queue is empty.
	hasBacklog bool
	// isClosed says that the session is to end, because too many notifications have waited or one could not be converted.
	isClosed bool
}

// notified takes notifications from Channels. Those of channels that the client has left are dropped.
func (l *Channels) notified(all []channels.Notification) {
	for _, n := range all {
		isHandedOver, listens := l.channels[n.Channel]
		isWanted := listens && (isHandedOver || l.confirmed)
		if isWanted && !l.isClosed {
			l.queue = append(l.queue, n)
			l.queuedBytes += len(n.Message)
		}
	}
}

// Overflow returns an error, once, if too many notifications wait.
func (l *Channels) Overflow() *pgerr.Error {
	limit := maxUnread
	if l.hasBacklog {
		limit = maxUnconverted
	}
	if l.queuedBytes <= limit && len(l.doubtful) <= limit {
		return nil
	}
	l.inbox = inbox{isClosed: true}
	l.doubtful = nil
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
		l.hasBacklog = true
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
func (in *inbox) converted(m *channels.Converted) {
	if m.ID != in.conversionID { // The client has changed its encoding since.
		return
	}
	in.conversionID = 0
	if m.Results != nil {
		in.ready = append(in.ready, m.Results...)
		return
	}
	// The connection that listens is gone. Either the client has left its channels, or it is told that it has missed notifications.
	for _, n := range in.queue[len(in.ready):] {
		in.queuedBytes -= len(n.Message)
	}
	in.queue = slices.Delete(in.queue, len(in.ready), len(in.queue))
}

// Deliver sends a client that is between transactions what is ready, as fast as it reads. An error ends the session.
func (l *Channels) Deliver() *pgerr.Error {
	for len(l.ready) > 0 && l.Conn.Queued() == 0 {
		out, e := l.takeReady()
		if len(out) > 0 {
			l.Conn.Write(out)
		}
		if e != nil {
			l.inbox = inbox{isClosed: true}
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
		l.queuedBytes -= len(original.Message)
		taken++
	}
	clear(l.queue[:taken])
	clear(l.ready[:taken])
	l.queue = l.queue[taken:]
	l.ready = l.ready[taken:]
	return out, e
}

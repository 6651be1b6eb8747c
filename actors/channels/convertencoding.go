package channels

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// This file makes the server convert notifications to the encodings of clients, because only the server has PostgreSQL's conversion tables.
// Each notification has its own query, so that an untranslatable character fails no other notification.

// maxConversionCacheBytes bounds the conversions that are cached for further clients of the same encoding. conversionOverheadBytes is the
// memory that each conversion takes in addition to its text.
const (
	maxConversionCacheBytes = 4 << 20
	conversionOverheadBytes = 200
)

// channelNameOffset is where the channel name begins in a NotificationResponse, after the notifier's process ID. The payload follows the
// name.
const channelNameOffset = wire.HeaderSize + 4

var errNoResult = errors.New("the server has not returned the converted text")

// encodingConverter is the state of the conversions on one server connection.
type encodingConverter struct {
	cache      map[conversionKey]*conversion
	cacheBytes int
	// running are the conversions whose queries are unanswered, oldest first.
	running []*conversion
	// requests are the unanswered Convert messages, oldest first.
	requests []convertRequest
}

type conversionKey struct{ encoding, message string }

type conversion struct {
	original []byte
	result   Conversion
	isDone   bool
}

// convertRequest is a Convert message, together with the conversion of each of its notifications to the requested encoding.
type convertRequest struct {
	*Convert
	conversions []*conversion
}

// EncodingConversionQuery returns a query whose result has one column for each text, with that text converted to encoding. The texts must
// be in the server's encoding. They travel as hexadecimal digits in both directions, so the connection's own client_encoding does not
// matter.
func EncodingConversionQuery(encoding string, texts ...[]byte) string {
	var sql strings.Builder
	separator := "SELECT "
	for _, text := range texts {
		fmt.Fprintf(&sql, "%spg_catalog.encode(pg_catalog.convert(pg_catalog.decode('%x', 'hex'), pg_catalog.getdatabaseencoding(), ", separator, text)
		state.Quote(&sql, encoding)
		sql.WriteString("), 'hex')")
		separator = ", "
	}
	return sql.String()
}

// DecodeHexRow returns the texts in the body of a DataRow that has count columns of hexadecimal digits. It reports false for any other row.
func DecodeHexRow(body []byte, count int) ([][]byte, bool) {
	texts, ok := wire.Columns(body, count)
	for i, digits := range texts {
		text, err := hex.AppendDecode(nil, digits)
		if err != nil {
			return nil, false
		}
		texts[i] = text
	}
	return texts, ok
}

func (c *Channels) convertNotifications(m *Convert) {
	l := c.listeners[m.Pool]
	if l == nil || l.backend == nil || l.roomCheck != nil {
		c.root.Send(m.From, &Converted{ID: m.ID})
		return
	}
	o := convertRequest{Convert: m}
	for _, n := range m.Notifications {
		o.conversions = append(o.conversions, l.findOrStartConversion(n, m.Encoding))
	}
	l.converter.requests = append(l.converter.requests, o)
	l.answerConvertRequests()
}

// findOrStartConversion returns the conversion of a notification to an encoding. It sends a query, unless the notification is ASCII or the
// cache has the same conversion, which may still be running.
func (l *listener) findOrStartConversion(n *Notification, encoding string) *conversion {
	if n.IsASCII() {
		return &conversion{result: Conversion{Message: n.Message}, isDone: true}
	}
	c := &l.converter
	key := conversionKey{encoding, string(n.Message)}
	if known := c.cache[key]; known != nil {
		return known
	}
	if c.cache == nil || c.cacheBytes > maxConversionCacheBytes {
		c.cache = map[conversionKey]*conversion{}
		c.cacheBytes = 0
	}
	started := &conversion{original: n.Message}
	c.cache[key] = started
	c.cacheBytes += len(n.Message) + conversionOverheadBytes
	c.running = append(c.running, started)
	channel, payload, _ := wire.Notification(n.Message[wire.HeaderSize:])
	l.ask(converts, EncodingConversionQuery(encoding, channel, payload))
	return started
}

// handleResultRow builds a NotificationResponse from the result row of the oldest running conversion.
func (c *encodingConverter) handleResultRow(body []byte) {
	texts, ok := DecodeHexRow(body, 2)
	if !ok || len(c.running) == 0 {
		return
	}
	oldest := c.running[0]
	message := slices.Concat(oldest.original[:channelNameOffset], texts[0], []byte{0}, texts[1], []byte{0})
	binary.BigEndian.PutUint32(message[1:], uint32(len(message)-1))
	oldest.result.Message = message
}

// finishConversion ends the oldest running conversion. failure is the server's error, or nil.
func (l *listener) finishConversion(failure *pgerr.Error) {
	c := &l.converter
	oldest := c.running[0]
	c.running[0] = nil
	c.running = c.running[1:]
	oldest.isDone = true
	switch {
	case failure != nil:
		oldest.result.Err = pgerr.NotificationUntranslatable(failure)
		if failure.Code == pgerr.CharacterNotInRepertoire {
			oldest.result.Err.Code = failure.Code
		}
	case oldest.result.Message == nil:
		oldest.result.Err = pgerr.NotificationUntranslatable(errNoResult)
	}
	l.answerConvertRequests()
}

// answerConvertRequests answers the Convert requests in order, and stops at the first request that has an unfinished conversion.
func (l *listener) answerConvertRequests() {
	c := &l.converter
	isRunning := func(x *conversion) bool { return !x.isDone }
	for len(c.requests) > 0 && !slices.ContainsFunc(c.requests[0].conversions, isRunning) {
		oldest := c.requests[0]
		c.requests[0] = convertRequest{}
		c.requests = c.requests[1:]
		answer := &Converted{ID: oldest.ID}
		for _, done := range oldest.conversions {
			answer.Results = append(answer.Results, done.result)
		}
		l.channels.root.Send(oldest.From, answer)
	}
}

// abandonConversions answers all Convert requests without results. It is called when the server connection is gone.
func (l *listener) abandonConversions() {
	for _, o := range l.converter.requests {
		l.channels.root.Send(o.From, &Converted{ID: o.ID})
	}
	l.converter = encodingConverter{}
}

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

// This file has the server convert notifications to the encodings of clients, because only the server has PostgreSQL's conversion tables.
// Each notification has a query of its own, so that a character without an equivalent fails no other.

// maxRememberedBytes bounds the conversions that are kept for further clients of the same encoding. conversionCost is what each takes
// beside its text.
const (
	maxRememberedBytes = 4 << 20
	conversionCost     = 200
)

// textsOffset is where the channel and the payload begin in a NotificationResponse. The notifier's process ID stands before them.
const textsOffset = wire.HeaderSize + 4

var errNoResult = errors.New("the server has not returned the converted text")

// converter is the state of the conversions on one server connection.
type converter struct {
	remembered      map[conversionKey]*conversion
	rememberedBytes int
	// running are the conversions whose queries are unanswered, oldest first.
	running []*conversion
	// orders are the unanswered Convert messages, oldest first.
	orders []order
}

type conversionKey struct{ encoding, message string }

type conversion struct {
	original []byte
	result   Conversion
	isDone   bool
}

// order is a Convert with a conversion for each of its notifications.
type order struct {
	*Convert
	conversions []*conversion
}

// ConversionQuery returns a query with one column for each text, which has that text in another encoding. The texts must be in the
// server's encoding. They travel as hexadecimal digits in both directions, so the connection's own client_encoding does not matter.
func ConversionQuery(encoding string, texts ...[]byte) string {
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

// DecodeRow returns the texts in the body of a DataRow that has count columns of hexadecimal digits. It reports false for any other row.
func DecodeRow(body []byte, count int) ([][]byte, bool) {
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

func (c *Channels) convert(m *Convert) {
	l := c.listeners[m.Pool]
	if l == nil || l.backend == nil || l.roomCheck != nil {
		c.root.Send(m.From, &Converted{ID: m.ID})
		return
	}
	o := order{Convert: m}
	for _, n := range m.Notifications {
		o.conversions = append(o.conversions, l.conversionOf(n, m.Encoding))
	}
	l.converter.orders = append(l.converter.orders, o)
	l.answerOrders()
}

// conversionOf sends a query, unless the notification needs none or another client has already asked for the same.
func (l *listener) conversionOf(n *Notification, encoding string) *conversion {
	if n.IsASCII() {
		return &conversion{result: Conversion{Message: n.Message}, isDone: true}
	}
	c := &l.converter
	key := conversionKey{encoding, string(n.Message)}
	if known := c.remembered[key]; known != nil {
		return known
	}
	if c.remembered == nil || c.rememberedBytes > maxRememberedBytes {
		c.remembered = map[conversionKey]*conversion{}
		c.rememberedBytes = 0
	}
	started := &conversion{original: n.Message}
	c.remembered[key] = started
	c.rememberedBytes += len(n.Message) + conversionCost
	c.running = append(c.running, started)
	channel, payload, _ := wire.Notification(n.Message[wire.HeaderSize:])
	l.ask(converts, ConversionQuery(encoding, channel, payload))
	return started
}

// takeRow makes a NotificationResponse of the result of the oldest running conversion.
func (c *converter) takeRow(body []byte) {
	texts, ok := DecodeRow(body, 2)
	if !ok || len(c.running) == 0 {
		return
	}
	oldest := c.running[0]
	message := slices.Concat(oldest.original[:textsOffset], texts[0], []byte{0}, texts[1], []byte{0})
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
	l.answerOrders()
}

// answerOrders answers the oldest orders, as far as all their conversions are done.
func (l *listener) answerOrders() {
	c := &l.converter
	isRunning := func(x *conversion) bool { return !x.isDone }
	for len(c.orders) > 0 && !slices.ContainsFunc(c.orders[0].conversions, isRunning) {
		oldest := c.orders[0]
		c.orders[0] = order{}
		c.orders = c.orders[1:]
		answer := &Converted{ID: oldest.ID}
		for _, done := range oldest.conversions {
			answer.Results = append(answer.Results, done.result)
		}
		l.channels.root.Send(oldest.From, answer)
	}
}

// abandonConversions answers all orders when the server connection is gone.
func (l *listener) abandonConversions() {
	for _, o := range l.converter.orders {
		l.channels.root.Send(o.From, &Converted{ID: o.ID})
	}
	l.converter = converter{}
}

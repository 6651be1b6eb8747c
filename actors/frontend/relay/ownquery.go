package relay

import (
	"strings"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// OwnQuery is a request of Fencepost's own on the client's server connection. The client is not read meanwhile, and does not get the answers.
type OwnQuery struct {
	Purpose  Purpose
	Messages []byte
	// SparesUnnamed says that the messages leave the server's unnamed statement as it is.
	SparesUnnamed bool
	// Limit bounds the answers, in bytes. Longer ones are replaced by an error.
	Limit int
	// Then gets the answers to a feature's query when the server has sent them all. An error ends the session. It may be nil.
	Then func(answers []byte) *pgerr.Error
	// IsOver may be set if something else must happen, after the answers, before the session goes on.
	IsOver func() bool
}

// OwnSQL returns an OwnQuery of one Query, which drops the server's unnamed statement. See also Lease.QueryAfterAnswer.
func OwnSQL(p Purpose, sql string) *OwnQuery { return OwnMessages(p, wire.AppendQuery(nil, sql)) }

// OwnMessages returns an OwnQuery of messages that end with a Query or a Sync.
func OwnMessages(p Purpose, messages []byte) *OwnQuery {
	return &OwnQuery{Purpose: p, Messages: messages, Limit: MaxAnswers}
}

// QueryAfterAnswer returns an OwnQuery that runs some statements, one in each string, between two of the client's requests.
// It spares what the client still needs of the connection. If that is nothing, the client does not notice a loss of the connection.
func (l *Lease) QueryAfterAnswer(statements ...string) *OwnQuery {
	purpose := l.purposeAfterAnswer()
	if !l.Session.Names.UnnamedIsOnlyHere() {
		return OwnSQL(purpose, strings.Join(statements, ";"))
	}
	var messages []byte
	for _, sql := range statements {
		messages = appendNamed(messages, sql)
	}
	q := OwnMessages(purpose, wire.AppendSync(messages))
	q.SparesUnnamed = true
	return q
}

func (l *Lease) purposeAfterAnswer() Purpose {
	hasStateOnServer := l.Session.KeepsConnection() || l.Session.Changes != nil || l.InTransaction()
	if hasStateOnServer {
		return AfterAnswer
	}
	return NothingAtStake
}

// Purpose says what the client has at stake during an OwnQuery, and so what a cancel or the loss of the connection means.
type Purpose uint8

const (
	// BeforeRequest says that nothing of the client's request has been sent. It can be cancelled, or wait for another connection.
	BeforeRequest Purpose = iota + 1
	// AfterAnswer says that the client has its answer, and the state of its session is not known without this query.
	AfterAnswer
	// ChannelHandover says that the client has its answer, and its channels are on their way to the connection that listens for all.
	ChannelHandover
	// NothingAtStake says that the client has its answer, and loses nothing with the connection.
	NothingAtStake
	// ForReplay says that the query is a step in the replay of a lost request.
	ForReplay
)

// MaxAnswers bounds the answers about settings and channels.
const MaxAnswers = 1 << 20

// FirstError returns nil if the answers have no error.
func FirstError(answers []byte) *pgerr.Error {
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgErrorResponse {
			return wire.ParseError(m.Body)
		}
	}
	return nil
}

// AsynchronousMessages returns the notifications and reports of parameters among some answers. These are for the client.
func AsynchronousMessages(answers []byte) (out []byte) {
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgNotificationResponse || m.Type == wire.MsgParameterStatus {
			out = append(out, m.Whole...)
		}
	}
	return out
}

package relay

import (
	"errors"
	"strings"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// InternalQuery is a request that Fencepost itself sends on the client's server connection. The client is not read meanwhile, and does not
// get the answers.
type InternalQuery struct {
	Purpose  InternalQueryStakes
	Messages []byte
	// KeepsUnnamedStatement says that the messages leave the server's unnamed statement as it is.
	KeepsUnnamedStatement bool
	// MaxResultBytes bounds the answers, in bytes. Longer ones are replaced by an error.
	MaxResultBytes int
	// OnResult gets the answers to a feature's query when the server has sent them all. An error ends the session. It may be nil.
	OnResult func(answers []byte) *pgerr.Error
	// IsFinished is optional. If it is set, the session does not go on after the answers until IsFinished returns true.
	IsFinished func() bool
}

// NewInternalQuery returns an InternalQuery that sends sql in one Query message, which drops the server's unnamed statement. See also
// Lease.NewQueryBetweenRequests.
func NewInternalQuery(p InternalQueryStakes, sql string) *InternalQuery {
	return NewInternalBatch(p, wire.AppendQuery(nil, sql))
}

// NewInternalBatch returns an InternalQuery of messages that end with a Query or a Sync.
func NewInternalBatch(p InternalQueryStakes, messages []byte) *InternalQuery {
	return &InternalQuery{Purpose: p, Messages: messages, MaxResultBytes: MaxInternalResultBytes}
}

// NewQueryBetweenRequests returns an InternalQuery that runs statements between two of the client's requests. Each string is one statement.
// The query preserves the client's unnamed statement if only this connection has it. If the client has no state on the connection, it does
// not notice a loss of the connection during the query.
func (l *Lease) NewQueryBetweenRequests(statements ...string) *InternalQuery {
	purpose := l.PurposeAfterAnswer()
	if !l.Session.PreparedNames.UnnamedExistsOnlyOnBackend() {
		return NewInternalQuery(purpose, strings.Join(statements, ";"))
	}
	var messages []byte
	for _, sql := range statements {
		messages = appendRunNamed(messages, sql)
	}
	q := NewInternalBatch(purpose, wire.AppendSync(messages))
	q.KeepsUnnamedStatement = true
	return q
}

// PurposeAfterAnswer returns what the client has at stake during a query between two of its requests.
func (l *Lease) PurposeAfterAnswer() InternalQueryStakes {
	hasStateOnServer := l.Session.KeepsBackendBetweenTxns() || l.Session.UninspectedChanges != nil || l.InTransaction()
	if hasStateOnServer {
		return AfterAnswerStateful
	}
	return AfterAnswerStateless
}

// InternalQueryStakes says what the client has at stake during an InternalQuery, and so what a cancel or the loss of the connection means.
type InternalQueryStakes uint8

const (
	// BeforeRequest says that nothing of the client's request has been sent. The request can be cancelled, or can wait for another
	// connection.
	BeforeRequest InternalQueryStakes = iota + 1
	// AfterAnswerStateful says that the client has its answer, and may have state that would be lost with the connection.
	AfterAnswerStateful
	// ListenHandover says that the client's channels are being handed over to the shared listening connection. The client has its answer,
	// perhaps except for the ReadyForQuery.
	ListenHandover
	// AfterAnswerStateless says that the client has its answer, and loses nothing if the connection is lost.
	AfterAnswerStateless
	// ForReplay says that the query is a step in the recovery from a lost connection, such as a replay or the check of a commit.
	ForReplay
)

// MaxInternalResultBytes is the default for InternalQuery.MaxResultBytes.
const MaxInternalResultBytes = 1 << 20

// ResultTooLongError is the ErrorResponse that replaces answers which exceed the MaxResultBytes of their query.
var ResultTooLongError = wire.AppendError(nil, pgerr.Internal(errors.New("the settings of the session are too long")))

// FirstError returns the first ErrorResponse among the answers, or nil if there is none.
func FirstError(answers []byte) *pgerr.Error {
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgErrorResponse {
			return wire.ParseError(m.Body)
		}
	}
	return nil
}

// AsynchronousMessages returns the NotificationResponse and ParameterStatus messages among the answers. These must go to the client.
func AsynchronousMessages(answers []byte) (out []byte) {
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgNotificationResponse || m.Type == wire.MsgParameterStatus {
			out = append(out, m.Whole...)
		}
	}
	return out
}

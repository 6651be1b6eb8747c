package replay

import (
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// OfflineStatementStore are a client's prepared statements, which a LostTransactionAnswerer changes without a server.
type OfflineStatementStore interface {
	// Text returns the part of the statement's Parse message that follows the name. It is empty if the statement is not known.
	Text(name []byte) []byte
	// Define and Forget do what Parse and Close do.
	Define(name, text []byte) *pgerr.Error
	Forget(name []byte)
}

// LostTransactionAnswerer answers a client's messages in a transaction whose server is gone, as PostgreSQL does in a failed transaction. The first
// error says that the transaction is lost, and later errors have SQLSTATE 25P02. A COMMIT that comes before any error fails, and ends the
// transaction.
type LostTransactionAnswerer struct {
	// LossError is the first error that the client gets.
	LossError *pgerr.Error
	// ClientSawFailure is true if the client knows that the transaction has failed.
	ClientSawFailure bool
	// EndedByClient says that the client has ended the transaction.
	EndedByClient bool
	// AwaitsBegin is true if the client has had no answer to its BEGIN yet. A request that only closes statements may come before that
	// BEGIN.
	AwaitsBegin bool

	lossWasReported bool
	// portal is the name of the portal that was bound last. portalKind is KindCommit or KindRollback if that Bind has succeeded, and
	// KindUnknown otherwise.
	portal     string
	portalKind RequestKind
}

// NoteLossReported notes that the client has had an error for this transaction already.
func (b *LostTransactionAnswerer) NoteLossReported() {
	b.lossWasReported = true
	b.ClientSawFailure = true
}

// TxStatus is the transaction status for the next ReadyForQuery.
func (b *LostTransactionAnswerer) TxStatus() byte {
	switch {
	case b.EndedByClient:
		return wire.TxIdle
	case b.ClientSawFailure:
		return wire.TxFailed
	case b.AwaitsBegin:
		return wire.TxIdle
	}
	return wire.TxOpen
}

// AnswerMessage returns the answer to a message, or an error for its request. It returns neither while the message is incomplete, except
// that a message with an invalid length, or one that is too long to analyse, fails at once.
func (b *LostTransactionAnswerer) AnswerMessage(m request.Message, statements OfflineStatementStore) ([]byte, *pgerr.Error) {
	if m.BodySize < 0 || m.IsTooLongToAnalyse() {
		return nil, b.nextError()
	}
	if !m.IsComplete() {
		return nil, nil
	}
	answer, e := b.answerWholeMessage(m, statements)
	b.ClientSawFailure = b.ClientSawFailure || e != nil
	return answer, e
}

func (b *LostTransactionAnswerer) answerWholeMessage(m request.Message, statements OfflineStatementStore) ([]byte, *pgerr.Error) {
	switch m.Type {
	case wire.MsgSync:
		return wire.AppendReadyForQuery(nil, b.TxStatus()), nil
	case wire.MsgQuery:
		return b.answerQuery(m.SQLText(), statements)
	case wire.MsgParse:
		return b.answerParse(m, statements)
	case wire.MsgBind:
		bind, _ := m.AsBind()
		text := statements.Text(bind.Statement)
		b.portal = string(request.TruncateName(bind.Portal))
		b.portalKind = endingKind(text)
		if b.portalKind == KindUnknown {
			return nil, b.errorForSQL(text)
		}
		return emptyMessage(wire.MsgBindComplete), nil
	case wire.MsgDescribe:
		return b.answerDescribe(m, statements)
	case wire.MsgExecute:
		if b.isEndingPortal(m.ExecutePortalName()) {
			return b.answerCommitOrRollback(b.portalKind)
		}
	case wire.MsgClose:
		if object, _ := m.AsDescribeOrClose(); object.IsStatement() {
			statements.Forget(object.Name)
		}
		return emptyMessage(wire.MsgCloseComplete), nil
	}
	return nil, b.nextError()
}

func (b *LostTransactionAnswerer) answerQuery(text []byte, statements OfflineStatementStore) ([]byte, *pgerr.Error) {
	statements.Forget(nil) // a Query drops the unnamed statement
	kind := endingKind(text)
	if kind == KindUnknown {
		return nil, b.errorForSQL(text)
	}
	answer, e := b.answerCommitOrRollback(kind)
	return wire.AppendReadyForQuery(answer, b.TxStatus()), e
}

func (b *LostTransactionAnswerer) answerParse(m request.Message, statements OfflineStatementStore) ([]byte, *pgerr.Error) {
	parse, _ := m.AsParse()
	if endingKind(parse.Text) != KindUnknown {
		return emptyMessage(wire.MsgParseComplete), statements.Define(parse.Name, parse.Text)
	}
	if len(parse.Name) == 0 {
		statements.Forget(nil) // a failed Parse still drops the unnamed statement
	}
	return nil, b.errorForSQL(parse.Text)
}

func (b *LostTransactionAnswerer) answerDescribe(m request.Message, statements OfflineStatementStore) ([]byte, *pgerr.Error) {
	object, _ := m.AsDescribeOrClose()
	switch {
	case object.IsStatement() && endingKind(statements.Text(object.Name)) != KindUnknown:
		noParameters := []byte{wire.MsgParameterDescription, 0, 0, 0, 6, 0, 0}
		return append(noParameters, emptyMessage(wire.MsgNoData)...), nil
	case object.Kind == wire.ObjectPortal && b.isEndingPortal(object.Name):
		return emptyMessage(wire.MsgNoData), nil
	}
	return nil, b.nextError()
}

func (b *LostTransactionAnswerer) isEndingPortal(name []byte) bool {
	return b.portalKind != KindUnknown && string(request.TruncateName(name)) == b.portal
}

func emptyMessage(messageType byte) []byte { return []byte{messageType, 0, 0, 0, 4} }

// endingKind returns KindCommit or KindRollback for a text that is only a COMMIT or only a ROLLBACK, and KindUnknown for any other text.
func endingKind(text []byte) RequestKind {
	if kind := requestKinds[sqltext.Analyze(text, nil).Kind]; kind == KindCommit || kind == KindRollback {
		return kind
	}
	return KindUnknown
}

func (b *LostTransactionAnswerer) answerCommitOrRollback(kind RequestKind) ([]byte, *pgerr.Error) {
	b.EndedByClient = true
	if kind == KindCommit && !b.lossWasReported {
		return nil, b.LossError
	}
	return wire.AppendCommandComplete(nil, "ROLLBACK"), nil
}

// errorForSQL returns the error with which to refuse a text. The error is fatal if the text would end the transaction and then continue, as
// AND CHAIN and "ROLLBACK; BEGIN" do, because such a client might otherwise be refused for ever.
func (b *LostTransactionAnswerer) errorForSQL(text []byte) *pgerr.Error {
	switch facts := sqltext.Analyze(text, nil); {
	case facts.Has(sqltext.StartsByEndingTxn):
		return b.LossError.Fatal()
	case facts.Has(sqltext.RollsBackToSavepoint): // the savepoint is lost as well
		b.lossWasReported = false
	}
	return b.nextError()
}

func (b *LostTransactionAnswerer) nextError() *pgerr.Error {
	if b.lossWasReported {
		return pgerr.TransactionAborted()
	}
	b.lossWasReported = true
	b.ClientSawFailure = true
	return b.LossError
}

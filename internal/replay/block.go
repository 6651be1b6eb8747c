package replay

import (
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Statements are a client's prepared statements, which a Block changes without a server.
type Statements interface {
	// Text returns what the statement's Parse had after the name. It is empty if the statement is not known.
	Text(name []byte) []byte
	// Define and Forget do what Parse and Close do.
	Define(name, text []byte) *pgerr.Error
	Forget(name []byte)
}

// Block answers for a transaction whose server is gone, as PostgreSQL does for a failed one. The first refusal says that the
// transaction is lost, and the later ones are 25P02. A COMMIT that comes before any refusal fails, and ends the transaction.
type Block struct {
	// Lost is the error of the first refusal.
	Lost *pgerr.Error
	// Failed says that the client knows the transaction as a failed one.
	Failed bool
	// Over says that the client has ended the transaction.
	Over bool
	// AwaitsBegin says that the client has had no answer to its BEGIN, which may follow a request that only closes statements.
	AwaitsBegin bool

	toldOfLoss bool
	// portal is the one that was bound last. portalKind is Commit or Rollback if that Bind has succeeded, and Opaque otherwise.
	portal     string
	portalKind Kind
}

// NoteTold notes that the client has had an error for this transaction already.
func (b *Block) NoteTold() {
	b.toldOfLoss = true
	b.Failed = true
}

// Status is the transaction status for the next ReadyForQuery.
func (b *Block) Status() byte {
	switch {
	case b.Over:
		return wire.TxIdle
	case b.Failed:
		return wire.TxFailed
	case b.AwaitsBegin:
		return wire.TxIdle
	}
	return wire.TxOpen
}

// Answer returns the answer to a message, or an error for its request. It returns neither while the message is incomplete.
func (b *Block) Answer(m request.Message, statements Statements) ([]byte, *pgerr.Error) {
	if m.Size < 0 || m.IsLong() {
		return nil, b.refusal()
	}
	if !m.IsWhole() {
		return nil, nil
	}
	answer, e := b.answer(m, statements)
	b.Failed = b.Failed || e != nil
	return answer, e
}

func (b *Block) answer(m request.Message, statements Statements) ([]byte, *pgerr.Error) {
	switch m.Type {
	case wire.MsgSync:
		return wire.AppendReadyForQuery(nil, b.Status()), nil
	case wire.MsgQuery:
		return b.query(m.Text(), statements)
	case wire.MsgParse:
		return b.parse(m, statements)
	case wire.MsgBind:
		bind, _ := m.Bind()
		text := statements.Text(bind.Statement)
		b.portal = string(request.Significant(bind.Portal))
		b.portalKind = endingKind(text)
		if b.portalKind == Opaque {
			return nil, b.refuse(text)
		}
		return withoutBody(wire.MsgBindComplete), nil
	case wire.MsgDescribe:
		return b.describe(m, statements)
	case wire.MsgExecute:
		if b.isEndingPortal(m.Portal()) {
			return b.end(b.portalKind)
		}
	case wire.MsgClose:
		if object, _ := m.Object(); object.IsStatement() {
			statements.Forget(object.Name)
		}
		return withoutBody(wire.MsgCloseComplete), nil
	}
	return nil, b.refusal()
}

func (b *Block) query(text []byte, statements Statements) ([]byte, *pgerr.Error) {
	statements.Forget(nil) // a Query drops the unnamed statement
	kind := endingKind(text)
	if kind == Opaque {
		return nil, b.refuse(text)
	}
	answer, e := b.end(kind)
	return wire.AppendReadyForQuery(answer, b.Status()), e
}

func (b *Block) parse(m request.Message, statements Statements) ([]byte, *pgerr.Error) {
	parse, _ := m.Parse()
	if endingKind(parse.Text) != Opaque {
		return withoutBody(wire.MsgParseComplete), statements.Define(parse.Name, parse.Text)
	}
	if len(parse.Name) == 0 {
		statements.Forget(nil) // a Parse that fails drops it
	}
	return nil, b.refuse(parse.Text)
}

func (b *Block) describe(m request.Message, statements Statements) ([]byte, *pgerr.Error) {
	object, _ := m.Object()
	switch {
	case object.IsStatement() && endingKind(statements.Text(object.Name)) != Opaque:
		noParameters := []byte{wire.MsgParameterDescription, 0, 0, 0, 6, 0, 0}
		return append(noParameters, withoutBody(wire.MsgNoData)...), nil
	case object.Kind == wire.ObjectPortal && b.isEndingPortal(object.Name):
		return withoutBody(wire.MsgNoData), nil
	}
	return nil, b.refusal()
}

func (b *Block) isEndingPortal(name []byte) bool {
	return b.portalKind != Opaque && string(request.Significant(name)) == b.portal
}

func withoutBody(messageType byte) []byte { return []byte{messageType, 0, 0, 0, 4} }

// endingKind is Commit or Rollback for a text that has nothing else, and Opaque for all others.
func endingKind(text []byte) Kind {
	if kind := kinds[sqltext.Read(text, nil).Kind]; kind == Commit || kind == Rollback {
		return kind
	}
	return Opaque
}

func (b *Block) end(kind Kind) ([]byte, *pgerr.Error) {
	b.Over = true
	if kind == Commit && !b.toldOfLoss {
		return nil, b.Lost
	}
	return wire.AppendCommandComplete(nil, "ROLLBACK"), nil
}

// refuse returns the error for a text. It ends the session if the text would leave the transaction and go on, as AND CHAIN and
// "ROLLBACK; BEGIN" do, because such a client might otherwise be refused for ever.
func (b *Block) refuse(text []byte) *pgerr.Error {
	switch facts := sqltext.Read(text, nil); {
	case facts.Is(sqltext.EndsFirst):
		return b.Lost.Fatal()
	case facts.Is(sqltext.Rewinds): // the savepoint is lost as well
		b.toldOfLoss = false
	}
	return b.refusal()
}

func (b *Block) refusal() *pgerr.Error {
	if b.toldOfLoss {
		return pgerr.TransactionAborted()
	}
	b.toldOfLoss = true
	b.Failed = true
	return b.Lost
}

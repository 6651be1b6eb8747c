package console

import "github.com/asynkron/protoactor-go/actor"

// Messages between sessions of the console and the admin actor.
type (
	// Command is a console statement that a session sends to the admin actor. The reply is an Answer with the same Req.
	Command struct {
		Req     uint64
		From    *actor.PID
		Text    string
		User    string
		IsAdmin bool // if false, the commands for admin users are refused
		Kind    CommandProtocolMessage
		Formats []int16 // the format codes of the result, as in Bind

		Application string // the session's application_name
	}
	// LoginOccurred tells the admin actor to count a login to the console. There is no reply.
	LoginOccurred struct{}
	// CancelCommand cancels the Command that a console session is waiting for. It has no reply of its own. If it interrupts the Command,
	// the Answer to that Command is an error. A PAUSE that is still waiting is undone.
	CancelCommand struct{ From *actor.PID }
	// Answer is the admin actor's reply to a Command. Bytes has protocol messages that are ready to be sent, without the ReadyForQuery. If
	// HasMore is set, another Answer follows, and the ReadyForQuery is sent only after the last one.
	Answer struct {
		Req     uint64
		Bytes   []byte
		HasMore bool
		Kind    CommandProtocolMessage // copied from the Command
		Failed  bool
	}
)

// CommandProtocolMessage is the protocol message that a Command came from, which decides what the Answer contains.
type CommandProtocolMessage uint8

// The kinds of commands.
const (
	Query    CommandProtocolMessage = iota // the answer has the row description and the rows
	Describe                               // the answer has only the row description, and nothing changes
	Execute                                // the answer has only the rows
)

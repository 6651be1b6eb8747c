package console

import "github.com/asynkron/protoactor-go/actor"

// Messages between sessions of the console and the admin actor.
type (
	// Command is a console statement, sent by a session. Answered once by Answer with the same Req.
	Command struct {
		Req     uint64
		From    *actor.PID
		Text    string
		User    string
		Admin   bool // may change things; else only SHOW
		Step    Step
		Formats []int16 // of the result, as in Bind

		Application string // the session's application_name
	}
	// Login counts a login to the console. Nothing answers it.
	Login struct{}
	// Interrupt ends the statement a console session waits for, as a cancel request does; nothing answers it but the
	// Answer to the Command, which is then an error. A PAUSE that still waits is undone.
	Interrupt struct{ From *actor.PID }
	// Answer is the console's answer: protocol messages ready to be sent, without the ReadyForQuery. More says that it is not
	// all: another Answer follows, and ReadyForQuery only after the one without More.
	Answer struct {
		Req    uint64
		Bytes  []byte
		More   bool
		Step   Step // of the Command
		Failed bool
	}
)

// Step is the message that a Command stands for.
type Step uint8

// The steps.
const (
	Query    Step = iota // columns and rows
	Describe             // columns alone; nothing changes
	Execute              // rows alone
)

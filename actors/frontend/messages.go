package frontend

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/lane"
	"fencepost/internal/auth"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/queries"
	"fencepost/internal/wire"
)

// Messages to the sessions of a loop (Sessions).
type (
	// Admit hands over the socket of a client whose startup packet is complete; Early is what it sent behind that
	// packet. The receiver owns the socket.
	Admit struct {
		Socket  eventloop.Socket
		Startup wire.Startup
		Early   []byte
		Since   time.Time // when the connection was accepted
		Timeout time.Duration
	}
)

// Recheck tells the sessions of a loop that the settings were reloaded.
type Recheck struct{}

// Messages to a frontend.
type (
	// CancelQuery asks to cancel what the client runs. Done is called on the frontend's loop, at least once, when nothing
	// more will be sent on its behalf.
	CancelQuery struct{ Done func() }
	// analysed says that the analysis of a long text has run. It comes from the goroutine that the frontend has started for that.
	analysed struct{ job *prepared.Job }
	// loginTimeout says that client_login_timeout is over.
	loginTimeout struct{}
	// turnedOut says that too many connections are logging in, most of them from this client's address.
	turnedOut struct{}
	// identified says who a client may be, where that took more than the settings: the secret to prove, nil for nobody.
	identified struct {
		method auth.Method
		secret *auth.Secret
		err    *pgerr.Error
	}
	// authenticated carries the result of a login step that was too slow for the loop.
	authenticated struct {
		out  []byte
		done bool
		err  error
	}
)

// Messages to the cancel actor (KeyTable).
type (
	// Bind makes a frontend known under its cancel key.
	Bind struct {
		Key wire.CancelKey
		PID *actor.PID
	}
	// Unbind ends it.
	Unbind struct {
		head keyHead
		pid  *actor.PID
	}
	// CancelRequest is a client's request; Done is called when it has been dealt with, for whatever reason, from any
	// goroutine.
	CancelRequest struct {
		Key  wire.CancelKey
		Done func()
		// Forwarded: another member passed it on. It is not passed on again.
		Forwarded bool
	}
)

// Messages to the sessions of an event loop (Sessions), from operators.
type (
	// DescribeClients asks for a row per client; Reply has room for every loop's answer.
	DescribeClients struct {
		Reply chan<- []ClientRow
		// ConsoleOnly says that only console sessions are wanted, which saves copying ten thousand rows to count three.
		// An answer that holds others too is right as well: the asker looks at ClientRow.Console.
		ConsoleOnly bool
	}
	// Drain ends every session with 57P01 at its next transaction boundary; those whose database matches ("" = all).
	// AtOnce ends them wherever they are. Console sessions stay unless AtOnce.
	Drain struct {
		Database string
		AtOnce   bool
		// KeepSessions spares the clients of session mode that hold a server connection.
		KeepSessions bool
	}
	// Suspend keeps back what clients send, or lets it go on. Consoles and logins are served. Reply: the number of sessions.
	Suspend struct {
		On    bool
		Reply chan<- int
	}
	// Kill ends one session by the id of SHOW CLIENTS, or with ID 0 all of Database ("" = all databases), but for the console's. Reply: whether
	// there was any.
	Kill struct {
		ID       uint64
		Database string
		Reply    chan<- bool
	}
)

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
	// ConsoleLogin counts a login to the console. Nothing answers it.
	ConsoleLogin struct{}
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

// Messages about who holds the pools. Each Reply has room for the answer.
type (
	// DescribeHolders asks the sessions of a loop for a row per client that holds a server connection.
	DescribeHolders struct{ Reply chan<- []HolderRow }
	// DescribeWaiters asks them for the clients that wait for one.
	DescribeWaiters struct{ Reply chan<- WaiterRows }
	// DescribeQueries asks them for the loop's counts by shape, with the time of what is not over yet.
	DescribeQueries struct {
		ByApplication bool
		Reply         chan<- []queries.Row
	}
	// ResetQueries has them forget these counts.
	ResetQueries struct{ Reply chan<- struct{} }
	// Crowded tells the admin actor of pools whose clients have waited for LongWait, or in vain; repeated while they do. Nothing answers it.
	Crowded struct {
		Longest map[lane.PoolKey]time.Duration
	}

	// countHolders goes from the sessions of one loop to those of all, which answer with holdersCounted.
	countHolders struct {
		round uint64
		from  *actor.PID
	}
	holdersCounted struct {
		round   uint64
		counted census
	}
	// explained returns a refusal to its frontend.
	explained struct{ lane.Refused }
)

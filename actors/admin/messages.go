// Package admin is the console (databases fencepost and pgbouncer) and the HTTP server for the status page, metrics and health.
package admin

import (
	"net/netip"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/lane"
)

// Messages between frontends of the console's database and the admin actor.
type (
	// Command is a console statement, sent by a frontend. Answered once by Answer with the same Req.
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
	// LoggedIn counts a login to the console. Nothing answers it.
	LoggedIn struct{}
	// Interrupt ends the statement a console session waits for, as a cancel request does; nothing answers it but the
	// Answer to the Command, which is then an error. A PAUSE that still waits is undone.
	Interrupt struct{ From *actor.PID }
	// Order carries out a statement that may be given to a fleet, as PAUSE, for whoever owns the process. The log has the result.
	Order struct{ Text string }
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

// Messages to the sessions of an event loop (package frontend).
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

// Step is the message that a Command stands for.
type Step uint8

// The steps.
const (
	Query    Step = iota // columns and rows
	Describe             // columns alone; nothing changes
	Execute              // rows alone
)

// ClientRow describes a client; a copy.
type ClientRow struct {
	ID              uint64
	User, Database  string
	State           string // login, idle, waiting, active, ended
	Console         bool
	Remote, Local   netip.AddrPort // not valid for unix sockets
	Connected       time.Time
	Requested       time.Time     // last request
	Wait            time.Duration // so far, in the queue for a backend
	Backend         uint64        // id of the linked backend, 0 if none
	BackendPID      uint32
	PID             uint32 // of the cancel key
	ApplicationName string
	ServerUser      string
	TLS             string            // version and cipher; "" for none
	Pinned          string            // why it keeps its server connection between transactions; "" if it does not, and in session mode
	Replication     *lane.Replication // nil for an ordinary client
}

// Messages of the console to itself: tick asks for the next sample, sampled brings it.
type (
	tick    struct{ gen uint64 }
	sampled struct {
		gen    uint64
		sample *sample // nil if a loop did not answer
	}
)

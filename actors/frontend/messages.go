package frontend

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/lane"
	"fencepost/internal/monotime"
	"fencepost/internal/querystats"
)

// Recheck tells the sessions of a loop that the settings were reloaded.
type Recheck struct{}

// Messages to the sessions of an event loop (Sessions), from operators.
type (
	// DescribeClients asks for a row per client; Reply has room for every loop's answer.
	DescribeClients struct {
		Reply chan<- []ClientRow
		// ConsoleOnly says that only console sessions are wanted, which saves copying ten thousand rows to count three.
		// An answer that holds others too is right as well: the asker looks at ClientRow.Console.
		ConsoleOnly bool
	}
	// Linger lets sessions end with 57P01 in answer to a ping, from now on. One without Pings takes that back.
	Linger struct{ Pings *ShutdownPingRefusalPacer }
	// MarkWork marks the sessions for which a Drain would wait now. Each loses its mark when that work is done. Nothing answers.
	MarkWork struct{}
	// DescribeWork asks what the sessions are doing. Reply has room for every loop's answer.
	DescribeWork struct{ Reply chan<- SessionActivitySummary }
	// Hold keeps the new transactions of some clients back, from now on. It replaces an earlier one. Nothing answers.
	Hold struct{ Clients NewTransactionHoldScope }
	// ReleaseHeld lets the requests run that HoldAfterLongTransaction has kept back so far. The Hold stays in force. Nothing answers.
	ReleaseHeld struct{}
	// Drain ends every session with 57P01 at its next transaction boundary.
	// AtOnce ends them wherever they are. Console sessions stay unless AtOnce.
	Drain struct {
		AtOnce bool
		// KeepsHolders spares a client for as long as it has an advisory lock or a held cursor.
		KeepsHolders bool
	}
	// DescribeDrained asks how many sessions a Drain has ended. Reply has room for every loop's answer.
	DescribeDrained struct{ Reply chan<- map[Application]int }
	// Reconnect is a Linger until Deadline, and then a Drain, for the present clients of a database. It replaces an earlier one.
	Reconnect struct {
		Database string
		// Pings is nil if the sessions are to be drained at once.
		Pings    *ShutdownPingRefusalPacer
		Deadline monotime.Time
		Reply    chan<- struct{}
	}
	// Vacate has the clients that keep certain server connections between transactions make way for PAUSE or SWITCHOVER. Reply gets those
	// that still have theirs.
	Vacate struct {
		// A Vacate replaces an earlier one with the same Subject.
		Subject  string
		Backends map[uint64]bool
		Urgency  PinnedClientPauseAction
		// IsInForce is called on the loops, and must not block.
		IsInForce func() bool
		Reply     chan<- []PinnedClient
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

// Application tells the clients of one program from others, as far as their sessions show that.
type Application struct{ Name, User, Database string }

// Messages about who holds the pools. Each Reply has room for the answer.
type (
	// DescribeHolders asks the sessions of a loop for a row per client that holds a server connection.
	DescribeHolders struct{ Reply chan<- []HolderRow }
	// DescribeWaiters asks them for the clients that wait for one.
	DescribeWaiters struct{ Reply chan<- WaiterRows }
	// DescribeSuspension asks them whether a Suspend is in force.
	DescribeSuspension struct{ Reply chan<- bool }
	// DescribeQueries asks them for the loop's counts by shape, with the time of what is not over yet.
	DescribeQueries struct {
		ByApplication bool
		Reply         chan<- []querystats.ReportRow
	}
	// ResetQueries has them forget these counts.
	ResetQueries struct{ Reply chan<- struct{} }
	// Crowded tells the admin actor of pools whose clients have waited for LongWaitThreshold, or in vain; repeated while they do. Nothing answers it.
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
		counted holdersByPool
	}
	// explained returns a refusal to its frontend.
	explained struct{ lane.Refused }
)

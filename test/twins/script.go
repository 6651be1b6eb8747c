package twins

import (
	"fmt"
	"slices"
	"strings"
)

// Script is what clients do, one step at a time. Any part of its steps is a script too: a run leaves out the steps that
// would wait for another client for ever.
type Script struct {
	Pool   int      // server connections, 1 to maxPool
	Fresh  bool     // each direct client logs in and leaves; otherwise it takes a connection behind DISCARD ALL, which is cheaper
	Code   bool     // its objects touch the session, and Fencepost knows them when the steps begin
	Setup  []string // makes the objects, in the empty schemas own and common
	Logins []int    // of each client, an index of startups
	Steps  []Step

	Arm
	// Seed chooses where the relay cuts the servers' bytes.
	Seed uint64
	// NewServerConnections makes the pool begin with server processes that no earlier script has used.
	NewServerConnections bool
	// NewProcess restarts Fencepost first, so that earlier scripts have taken none of the pool's places for login settings.
	NewProcess bool
}

// Step is one write of one client, and the wait for its answers. A client logs in at its first step.
type Step struct {
	Client   int // an index of Logins, or outside
	Messages []Message
	Crowded  bool    // no server connection is free until the step has been sent
	Leave    Leaving // what follows the messages in the same write

	// BeginsWithPing says that the first request runs nothing. If such a step is Crowded, the pool stays full while Fencepost answers that.
	BeginsWithPing bool
	// Contested is for two Queries. The second is sent when the first is answered, within lastval_wait, and other clients
	// ask for every server connection between the two.
	Contested bool
	// Slow makes the client read nothing until its requests have stalled. None of them could stall with a lock on a direct connection.
	Slow bool
	// Unreplayed is for a commit of the client outside. The standby replays it only after the next step, if that step
	// reads the table.
	Unreplayed bool
	// Surprising is for DDL of the client outside. It waits until Fencepost trusts its catalog, so that only the guard can notice the DDL.
	Surprising bool
}

// outside is the client that always goes straight to the server, as migrations do.
const outside = -1

// Leaving is a way to end a session.
type Leaving string

// The ways to end a session. Each of them may follow messages.
const (
	stays          Leaving = ""
	terminates     Leaving = "Terminate, close"
	awaitsTheClose Leaving = "Terminate, wait for the close"
	closes         Leaving = "close"
	resets         Leaving = "reset"
	// interrupts follows a Query that ends with longSleep. The client closes its socket when the server has begun to sleep.
	interrupts Leaving = "close while that runs"
)

// Kind is the type of a message.
type Kind string

const (
	query          Kind = "Query"
	parse          Kind = "Parse"
	bind           Kind = "Bind"
	describe       Kind = "Describe"
	describePortal Kind = "DescribePortal"
	execute        Kind = "Execute"
	closeStatement Kind = "Close"
	closePortal    Kind = "ClosePortal"
	flush          Kind = "Flush"
	syncs          Kind = "Sync"
	copyData       Kind = "CopyData"
	copyDone       Kind = "CopyDone"
	copyFail       Kind = "CopyFail"
)

// Effect is what running a text may do besides answering. A run needs it to keep clients from waiting for each other's
// locks, and to know when to wait for Fencepost and where to look for a later reading; it excuses no difference.
type Effect uint8

const (
	stores Effect = 1 << iota // changes rows without showing them
	sets                      // changes settings
	alters                    // changes the catalog
	calls                     // runs code of the user's, behind which Fencepost asks the server what it left
	pins                      // keeps its client on the server connection until DISCARD ALL
)

// Message is a message of the protocol.
type Message struct {
	Kind   Kind
	Name   string // of the statement; in a Query those that it deallocates, in order and with spaces between them
	Portal string
	SQL    string
	Effect Effect   // of SQL
	Types  []uint32 // the parameter types that a Parse declares
	Values []string // of a Bind, as text
	Binary bool     // a Bind asks for binary results
	Rows   uint32   // the most that an Execute asks for; 0: all
	Data   string   // of a CopyData, or the reason of a CopyFail

	// FailsCopy says that a COPY FROM STDIN fails at this message, and that the client waits for the error.
	FailsCopy bool
	// Padding is the length of a comment after SQL, or before it with PadsFront. In a Bind, so many spaces follow the first value.
	Padding   int
	PadsFront bool
	// Cuts are the positions in the message's bytes at which the client waits until Fencepost has read what came before.
	Cuts []int
}

func (m Message) String() string {
	words := []string{string(m.Kind)}
	add := func(so bool, format string, v any) {
		if so {
			words = append(words, fmt.Sprintf(format, v))
		}
	}
	add(m.Name != "" && m.Kind != query, "%s", m.Name)
	add(m.Portal != "", "portal %s", m.Portal)
	add(m.Kind == query || m.Kind == parse, "[%s]", abridged(m.SQL))
	add(m.Types != nil, "types %v", m.Types)
	add(m.Values != nil, "%q", m.Values)
	add(m.Binary, "%s", "binary")
	add(m.Rows > 0, "rows %d", m.Rows)
	add(m.Data != "", "%q", m.Data)
	add(m.FailsCopy, "%s", "which fails")
	add(m.Padding > 0, "padded by %d", m.Padding)
	add(m.Padding > 0 && m.PadsFront, "%s", "in front")
	add(m.Cuts != nil, "cut at %v", m.Cuts)
	return strings.Join(words, " ")
}

// endsBatch reports whether the server answers the message with ReadyForQuery.
func (m Message) endsBatch() bool { return m.Kind == query || m.Kind == syncs }

// shownOfPipeline is how many messages of a Slow step are printed.
const shownOfPipeline = 16

func (s Step) String() string {
	var parts []string
	for i, m := range s.Messages {
		if s.Slow && i == shownOfPipeline {
			parts = append(parts, fmt.Sprintf("and so on, %d messages in all", len(s.Messages)))
			break
		}
		parts = append(parts, m.String())
	}
	if s.Leave != stays {
		parts = append(parts, string(s.Leave))
	}
	who := fmt.Sprint("client ", s.Client)
	if s.Client == outside {
		who = "past Fencepost"
	}
	if s.Crowded {
		who += ", while the pool is taken"
	}
	if s.Contested {
		who += ", one by one within lastval_wait"
	}
	if s.Slow {
		who += ", which reads slowly"
	}
	if s.Unreplayed {
		who += ", while the standby's replay is paused"
	}
	if s.Surprising {
		who += ", when the catalog is trusted"
	}
	return who + ": " + strings.Join(parts, "; ")
}

func (s Script) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "pool of %d, search_path = %s, %s\n", s.Pool, defaultPath, s.Arm)
	for _, sql := range s.Setup {
		fmt.Fprintf(&b, "    %s\n", sql)
	}
	for client, login := range s.Logins {
		if startups[login] != nil && slices.ContainsFunc(s.Steps, func(s Step) bool { return s.Client == client }) {
			fmt.Fprintf(&b, "    client %d logs in with %q\n", client, startups[login])
		}
	}
	for i, step := range s.Steps {
		fmt.Fprintf(&b, "%3d %s\n", i, step)
	}
	return b.String()
}

// Package phase says where a client's session can stand, and where it can go from there. It is pure.
//
//	Login --> Attaching --> Idle --> Waiting --> Active --> Idle
//	                                  ^  |  \     ^  |
//	                       (replay)   |  |   v    |  v
//	                                  |  |    Asking
//	                                  |  v
//	                      Doomed <--> Skipping --> Idle
//
// next has every transition with its cause. Each phase can end.
package phase

// Phase is where a session stands.
type Phase uint8

// The phases. A session holds a server connection in Asking and Active, and in no other.
const (
	Login     Phase = iota // the client proves who it is
	Attaching              // its pool says what the servers report
	Idle                   // between transactions
	Waiting                // a checkout is in the lane's queue
	Asking                 // the server answers a request of our own, which the client does not see
	Active                 // bytes go straight between the two sockets
	Skipping               // a request was refused; what follows is dropped up to its end
	Doomed                 // its transaction was lost with its server connection
	Ended
)

var names = [...]string{"login", "attaching", "idle", "waiting", "asking", "active", "skipping", "doomed", "ended"}

func (p Phase) String() string { return names[p] }

// State is the word of SHOW CLIENTS for p.
func (p Phase) State() string {
	return [...]string{"login", "login", "idle", "waiting", "active", "active", "idle", "idle", "ended"}[p]
}

var next = [Ended][Ended]bool{
	Login: {
		Attaching: true, // it has proved who it is
	},
	Attaching: {
		Idle:    true, // it is greeted
		Waiting: true, // a server must judge the settings of its startup packet
	},
	Idle: {
		Waiting: true, // it sends a request
		Doomed:  true, // its commit was found on another server, but the state of its session is lost
	},
	Waiting: {
		Active:   true, // granted
		Asking:   true, // granted, and the connection is prepared first
		Idle:     true, // granted, and another login has had the same settings judged meanwhile; or its BEGIN or ping needs no connection
		Skipping: true, // refused or cancelled
		Doomed:   true, // refused, for a block that was to be repeated
	},
	Asking: {
		Asking:   true, // one request leads to another
		Active:   true, // answered
		Idle:     true, // it is greeted, or the connection is lost when the client has nothing at stake
		Waiting:  true, // the connection is lost before anything of the client's was sent
		Skipping: true, // cancelled, or a replay is given up
		Doomed:   true, // the repetition of a block is given up
	},
	Active: {
		Idle:     true, // the transaction is over or has left its standby, or the connection is lost between two
		Asking:   true, // the server is at rest, and there is something to find out
		Waiting:  true, // the connection is lost, and the request is replayed; or the server has skipped it
		Skipping: true, // … the request fails
		Doomed:   true, // … the block fails
	},
	Skipping: {
		Idle:   true, // the refused request is over
		Doomed: true, // … inside a lost block
	},
	Doomed: {
		Idle:     true, // the client rolls back
		Skipping: true, // it sends anything else
		Waiting:  true, // the block is repeated
	},
}

// leads is next with a bit for each phase, which is quicker to test.
var leads = func() (all [16]uint16) {
	for from := range Ended {
		all[from] = 1 << Ended
		for to, isAllowed := range next[from] {
			if isAllowed {
				all[from] |= 1 << to
			}
		}
	}
	return all
}()

// Leads reports whether a session may go from p to another phase.
func (p Phase) Leads(to Phase) bool { return leads[p%16]>>(to%16)&1 != 0 }

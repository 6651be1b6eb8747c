// Package phase defines the phases of a client's session, and the transitions between them. It is pure.
//
//	Login --> Attaching --> Idle --> Waiting --> Active --> Idle
//	                                  ^  |  \     ^  |
//	                       (replay)   |  |   v    |  v
//	                                  |  |    Asking
//	                                  |  v
//	             TransactionLost <--> Skipping --> Idle
//
// The table transitions lists every transition with its cause. A session can end in any phase.
package phase

// Phase is the state of a client's session.
type Phase uint8

// The phases. A session holds a server connection in Asking and Active, and in no other phase.
const (
	Login           Phase = iota // the client is authenticating
	Attaching                    // the session waits for its lane to send the servers' parameters
	Idle                         // between transactions
	Waiting                      // a checkout is in the lane's queue, or a local responder has the request
	Asking                       // the server runs an internal query, which the client does not see
	Active                       // bytes go straight between the two sockets
	Skipping                     // a request was refused or has failed, and the rest of its messages are dropped
	TransactionLost              // the open transaction is gone, or a fatal error waits for the client's next message
	Ended
)

var names = [...]string{"login", "attaching", "idle", "waiting", "asking", "active", "skipping", "doomed", "ended"}

func (p Phase) String() string { return names[p] }

// ShowClientsState returns the state that SHOW CLIENTS shows for p.
func (p Phase) ShowClientsState() string {
	return [...]string{"login", "login", "idle", "waiting", "active", "active", "idle", "idle", "ended"}[p]
}

var transitions = [Ended][Ended]bool{
	Login: {
		Attaching: true, // the client is authenticated
	},
	Attaching: {
		Idle:    true, // the login response is sent
		Waiting: true, // a server must check the settings of the startup packet
	},
	Idle: {
		Waiting:         true, // the client sends a request
		TransactionLost: true, // a lost commit was found on another server, but the session's state is lost
	},
	Waiting: {
		Active:          true, // the checkout is granted
		Asking:          true, // the checkout is granted, and the connection must be prepared first
		Idle:            true, // another login has had the same settings checked meanwhile; or a BEGIN or ping needs no connection
		Skipping:        true, // the checkout is refused or cancelled
		TransactionLost: true, // the checkout for the replay of a transaction block is refused
	},
	Asking: {
		Asking:          true, // one internal query leads to another
		Active:          true, // the internal query is answered
		Idle:            true, // the login response is sent; or the connection is lost when the client has nothing at stake
		Waiting:         true, // the connection is lost before any of the client's request was sent
		Skipping:        true, // the request is cancelled, or its replay is given up
		TransactionLost: true, // the replay of a transaction block is given up
	},
	Active: {
		Idle:            true, // the transaction is over or has left its standby; or the connection is lost between transactions
		Asking:          true, // the server has answered everything, and an internal query is due
		Waiting:         true, // the connection is lost, and the request is replayed; or the server has skipped it
		Skipping:        true, // the connection is lost, and the request fails
		TransactionLost: true, // the connection is lost, and the transaction block fails
	},
	Skipping: {
		Idle:            true, // the refused request is over
		TransactionLost: true, // the refused request is over, inside a lost transaction block
	},
	TransactionLost: {
		Idle:     true, // the client rolls back
		Skipping: true, // the client sends anything else
		Waiting:  true, // the transaction block is replayed
	},
}

// transitionBits is the table transitions with one bit for each target phase, which is quicker to test.
var transitionBits = func() (all [16]uint16) {
	for from := range Ended {
		all[from] = 1 << Ended
		for to, isAllowed := range transitions[from] {
			if isAllowed {
				all[from] |= 1 << to
			}
		}
	}
	return all
}()

// CanTransitionTo reports whether a session may go from p to another phase.
func (p Phase) CanTransitionTo(to Phase) bool { return transitionBits[p%16]>>(to%16)&1 != 0 }

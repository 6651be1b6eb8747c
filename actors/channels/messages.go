package channels

import (
	"slices"
	"sync/atomic"
	"unicode/utf8"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/lane"
	"fencepost/internal/pgerr"
)

// Messages to Channels from frontends.
type (
	// Listen asks for what is sent to channels, on behalf of a client whose server connection listens to them until now. Answered
	// by Listening or Refused with the same ID, unless Missed comes before.
	//
	// That connection must listen to Channels.Mark, too: a notification there with the ID as payload marks the moment from which
	// on Channels delivers. What comes before is the frontend's to hand on, what comes behind it is not.
	Listen struct {
		ID       uint64 // unique in the process
		From     *actor.PID
		Pool     lane.PoolKey // the client's
		Spec     *lane.PoolSpec
		Channels []string // as the server spells them, in its encoding
	}
	// Unlisten takes channels back, all of them if All. Nothing answers it: notifications that cross it are the frontend's to
	// drop.
	Unlisten struct {
		From     *actor.PID
		Pool     lane.PoolKey
		Channels []string
		All      bool
	}
	// Convert asks for notifications in a client's encoding. Converted answers it with the same ID.
	Convert struct {
		ID            uint64
		From          *actor.PID
		Pool          lane.PoolKey
		Encoding      string
		Notifications []*Notification // at least one
	}
)

// Messages from Channels to frontends.
type (
	// Listening answers Listen: the mark has come.
	Listening struct{ ID uint64 }
	// Refused answers Listen.
	Refused struct {
		ID  uint64
		Err *pgerr.Error
	}
	// Notified brings notifications, in the order in which the server sent them.
	Notified struct{ Notifications []*Notification }
	// Converted answers Convert with a result for each notification. Results is nil if the connection that listens is gone.
	Converted struct {
		ID      uint64
		Results []Conversion
	}
	// Missed says that notifications may not have come. Channels has forgotten the client, which must be told, and be it by the
	// end of its session.
	Missed struct{ Err *pgerr.Error }
)

// Notification is one of them. Many clients share it, so only Inboxes may be changed.
type Notification struct {
	Channel string
	Message []byte // the whole NotificationResponse, in the server's encoding
	// Inboxes is the number of clients for which it waits. It lets them count its memory only once.
	Inboxes atomic.Int32
}

// IsASCII reports whether the channel and the payload have the same bytes in every encoding.
func (n *Notification) IsASCII() bool {
	return !slices.ContainsFunc(n.Message[channelNameOffset:], func(b byte) bool { return b >= utf8.RuneSelf })
}

// Conversion is a NotificationResponse in a client's encoding, or the error that ends that client instead. Many clients share it.
type Conversion struct {
	Message []byte
	Err     *pgerr.Error
}

// Describe asks for a row per pool whose clients listen. Reply has room for the answer.
type Describe struct{ Reply chan<- []Row }

// Row is what the console shows of a pool's channels; a copy.
type Row struct {
	Pool          lane.PoolKey
	Host          string // of the connection that listens; "" while there is none
	Backend       uint64 // its id
	Channels      int
	Clients       int
	Notifications uint64 // that came from the server since the first client listened
	Delivered     uint64 // to clients: one that goes to three counts thrice
}

// tick is the actor's own timer's.
type tick struct{}

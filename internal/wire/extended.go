package wire

import "github.com/jackc/pgx/v5/pgproto3"

// This file builds the messages of the extended protocol with which Fencepost runs statements of its own. None of them adds a Sync.

// AppendMessages appends messages to a server.
func AppendMessages(dst []byte, messages ...pgproto3.FrontendMessage) []byte {
	for _, m := range messages {
		var err error
		dst, err = m.Encode(dst)
		if err != nil {
			panic(err) // Only a message of a gigabyte fails.
		}
	}
	return dst
}

// AppendClose appends the Close of an ObjectStatement or an ObjectPortal.
func AppendClose(dst []byte, kind byte, name string) []byte {
	dst, at := begin(dst, MsgClose)
	return finish(appendString(append(dst, kind), name), at)
}

// AppendFlush appends Flush.
func AppendFlush(dst []byte) []byte { return append(dst, MsgFlush, 0, 0, 0, 4) }

// AppendRun appends a Parse, a Bind and an Execute. The statement and the portal both get the name, and stay open.
func AppendRun(dst []byte, name, sql string) []byte {
	return AppendMessages(dst,
		&pgproto3.Parse{Name: name, Query: sql},
		&pgproto3.Bind{DestinationPortal: name, PreparedStatement: name},
		&pgproto3.Execute{Portal: name})
}

// RunOnceMessages is the number of messages that AppendRunOnce appends.
const RunOnceMessages = 5

// AppendRunOnce is AppendRun followed by AppendCloseBoth. With a name, it leaves a client's unnamed statement and portal alone.
func AppendRunOnce(dst []byte, name, sql string) []byte {
	return AppendCloseBoth(AppendRun(dst, name, sql), name)
}

// AppendCloseBoth closes the portal and the statement of a name. An error in AppendRunOnce leaves them behind.
func AppendCloseBoth(dst []byte, name string) []byte {
	return AppendClose(AppendClose(dst, ObjectPortal, name), ObjectStatement, name)
}

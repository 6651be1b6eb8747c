package wire

import "github.com/jackc/pgx/v5/pgproto3"

// This file builds the messages of the extended protocol with which Fencepost runs statements of its own. None of them adds a Sync.

// AppendMessages encodes messages for a server, and appends them to dst.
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

// AppendClose appends a Close message. kind is ObjectStatement or ObjectPortal.
func AppendClose(dst []byte, kind byte, name string) []byte {
	dst, at := begin(dst, MsgClose)
	return finish(appendString(append(dst, kind), name), at)
}

// AppendFlush appends Flush.
func AppendFlush(dst []byte) []byte { return append(dst, MsgFlush, 0, 0, 0, 4) }

// AppendParseBindExecute appends a Parse, a Bind and an Execute. The statement and the portal both get the given name, and stay open.
func AppendParseBindExecute(dst []byte, name, sql string) []byte {
	return AppendMessages(dst,
		&pgproto3.Parse{Name: name, Query: sql},
		&pgproto3.Bind{DestinationPortal: name, PreparedStatement: name},
		&pgproto3.Execute{Portal: name})
}

// ExecuteAndCloseMessageCount is the number of messages that AppendExecuteAndClose appends.
const ExecuteAndCloseMessageCount = 5

// AppendExecuteAndClose is AppendParseBindExecute followed by AppendClosePortalAndStatement. If name is not empty, the messages leave a
// client's unnamed statement and portal alone.
func AppendExecuteAndClose(dst []byte, name, sql string) []byte {
	return AppendClosePortalAndStatement(AppendParseBindExecute(dst, name, sql), name)
}

// AppendClosePortalAndStatement appends a Close for the portal and a Close for the statement called name. It also serves to clean up after
// the messages of AppendExecuteAndClose have failed, which can leave both open.
func AppendClosePortalAndStatement(dst []byte, name string) []byte {
	return AppendClose(AppendClose(dst, ObjectPortal, name), ObjectStatement, name)
}

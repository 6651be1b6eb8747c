// Package prepared makes prepared statements belong to their client although server connections are shared: which names a
// client has (Names), which statements a server connection has (Cache), and the texts both refer to (Store). It is pure.
//
// What a text means is settled when a server parses it, and anybody may change the database at any time. So a client's Parse
// goes to a server (but see autoprepare.go), and its Bind only to a statement that (Cache.serves)
//
//   - was parsed no earlier than the client's own Parse,
//   - has the parameter types that this Parse resolved, and the same columns,
//   - was parsed under the ParseContext that the connection has now.
//
// Where the connection has none, the text is parsed again, with those types. Its name on the server stands for that text for as
// long as the process lives: even if the accounting is wrong, a server that runs a statement under such a name runs the right one.
// Only the unnamed statement has no name of its own; a Bind of it passes only behind a Parse of the same client on the same server
// connection.
//
// Changes count from the moment they are sent, since a client may use a statement before the answer to its Parse. Each is
// an op, in the order sent:
//
//	sent      -> answered: it has happened
//	sent      -> failed, or skipped by the server up to the Sync: it is undone
//
// A message whose meaning depends on an unanswered op of an earlier batch (before a Sync) waits for the answer: the op may
// have been skipped although the message will not be. Decision record 0010.
package prepared

// Package request is the only reader of the messages that a client sends after its login. It is pure.
//
// It works at three levels:
//
//   - A Message is one protocol message, as far as it has arrived. Its methods take it apart (message.go).
//   - An AnalysedSQL describes what the SQL in a Query or Parse can do. The Reader caches it for texts that repeat (sqlanalysiscache.go).
//   - A Request is all messages up to the next one that the server answers with ReadyForQuery. It lists the statements that these messages
//     run. Each Bind is matched with its Parse as PostgreSQL would match it (reader.go, request.go).
//
// A session reads a Request when it must decide something before it sends the first message, such as which server to use. While it relays,
// it reads message by message. Both ways use the same Reader. Input that is incomplete or too long to read counts as the worst case.
//
// A Message and a Request do not copy the client's bytes. Their names and texts point into the buffer that was read, and are valid only as
// long as that buffer is.
package request

// Package state knows what PostgreSQL keeps for a session, and what of it can go from one server connection to another.
//
// Read looks at the text of a Query or Parse before it is sent. For almost all texts it returns nil: whatever becomes of
// them, the session is the same afterwards. For the others a Report says what they may do, and what to look at when the
// transaction is over: the server is asked then (Inspection), since only it knows what was rolled back, refused, or done
// inside of a function. So nothing here follows transactions, savepoints or errors.
//
//	SELECT, INSERT … calling known functions alone      nil
//	SET x, SET LOCAL x, set_config('x', …)             Sets, with the names; nil if it lasts as long as the transaction
//	RESET, DISCARD, SET x TO DEFAULT                    Resets
//	CREATE, SELECT INTO, PREPARE, DECLARE … WITH HOLD,
//	advisory locks of a session                         Keeps
//	LISTEN, UNLISTEN                                    Listens, with the channels
//	DO, CALL, EXECUTE, functions that are not built in  Hidden, with their names
//	LOAD, setseed, SET SESSION AUTHORIZATION …          Sticks: no question shows it
//	what is too long, or cannot be read for certain     Hidden
//
// To find LISTEN and UNLISTEN, alone or with other statements in one Query:
//
//	if r := state.Read(sql); r != nil && r.Does&state.Listens != 0 {
//		for _, l := range r.Channels { … sql[l.Start:l.End] is the statement, l.Name its channel … }
//		// r.Does == state.Listens && r.Statements == len(r.Channels): the text has nothing else
//	}
//
// Settings are the values that a client has, or a server connection was given: equal ones are one and the same.
package state

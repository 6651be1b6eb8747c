// Package replay decides what becomes of a client whose server connection is lost or superseded. It is pure. Decision record 0023
// has the reasons; testdata/matrix.txt has every case.
//
// A Journal keeps the client's present request in its lease. After a loss, Classifier.Classify reads that request and Decide picks an action:
//
//	               +-- Move ----------> idle: the next request gets another backend
//	               +-- Resend --------> waiting --Granted--> active
//	active --loss--+-- Prove ---------> waiting --Granted--> proving --> guarded --> closing --> idle
//	               +-- FailStatement -> skipping --> idle
//	               +-- FailBlock -----> doomed --ROLLBACK--> idle
//	               +-- End                |  next request, with a TransactionHistory
//	                                      +--> waiting --Granted--> proving --> repeating --> active
//
//	waiting    the request is back in the client's stash; lane.Spoiled keeps the checkout's turn
//	proving    the replacement analyses the statement and runs nothing of it (Proof); a loss here leads back to waiting
//	guarded    the read runs in a READ ONLY block of ours, and the client gets its answer
//	closing    that block is rolled back
//	repeating  the answered requests of a block run again; their answers are compared and dropped
//	doomed     a Block answers in the server's place until the client ends its transaction
//
// The actor of package actors/frontend/recovery goes through proving and repeating.
//
// Refused, CancelQuery, a time limit, a failed proof or a second loss ends a replay with the error of its Outcome.
package replay

package relay

// A RESET inside of a function leads to the server's value, and not to that of the client's startup packet. The inspection after the
// transaction finds that, and the client's next lease restores the value. This file is for requests that would run before then.

// awaitsHiddenReset reports whether a whole request is unanswered that may commit such a change.
func (l *Lease) awaitsHiddenReset() bool {
	return l.mayHaveHiddenReset && l.Commits.MayCommit() && l.OwesWholeRequest()
}

// OwesWholeRequest reports whether the last request that was sent is complete, and its answer will come without a further message.
func (l *Lease) OwesWholeRequest() bool {
	server := l.Server
	answerWillCome := server.OwesReady() && !server.HasLostTrack() && !server.CopyingIn()
	return answerWillCome && !server.NeedsSync()
}

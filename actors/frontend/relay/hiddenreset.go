package relay

import (
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
)

// A RESET inside of a function leads to the server's value, and not to that of the client's startup packet. The inspection after the
// transaction finds that, and the client's next lease restores the value. This file is for requests that would run before then.

// refusalOfReset returns an error if the statement's code resets a startup setting that can change a result. DDL is spared, because it
// reaches all code that it names, and must be able to replace that code. So is a statement whose code may just have been replaced.
func (r *Pass) refusalOfReset() *pgerr.Error {
	if r.Reach.Resets == nil || r.Reach.Does&catalog.Defines != 0 || r.DDL.certainty == certainDDL {
		return nil
	}
	name := r.Reach.Resets.Lost(r.Session.StartupSettings)
	if name == "" {
		return nil
	}
	return pgerr.ResetInFunction(name)
}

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

package recoveryconflict

// startChecker asks the Registry to start a standbyChecker for a ReplayBlockerWatch. There is no reply.
type startChecker struct{ watch *ReplayBlockerWatch }

package shard

// StateOverdue is the message that ends the wait for a state file. A read that blocks keeps the clock of a synctest bubble from advancing.
func StateOverdue() any { return stateOverdue{} }

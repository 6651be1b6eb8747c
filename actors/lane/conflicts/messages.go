package conflicts

// startChecker says that a Watch needs one. Nothing answers.
type startChecker struct{ watch *Watch }

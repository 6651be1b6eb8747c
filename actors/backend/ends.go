package backend

// EndsSeen are the ends of transactions, by their tags, that make DDL visible without a ReadyForQuery of its client saying so.
type EndsSeen uint8

// The ends.
const (
	// Committed is COMMIT, which the next block may follow at once. It is sure to be noted only behind DDL.
	Committed EndsSeen = 1 << iota
	// Prepared is PREPARE TRANSACTION.
	Prepared
	// CommittedPrepared is COMMIT PREPARED, of any session's transaction.
	CommittedPrepared
)

func (s *Seen) noteEnd(tag []byte) {
	switch string(tag) {
	case "COMMIT":
		s.Ends |= Committed
	case "PREPARE TRANSACTION":
		s.Ends |= Prepared
	case "COMMIT PREPARED":
		s.Ends |= CommittedPrepared
	}
}

// behindDDL reports whether a COMMIT may change the catalog.
func behindDDL(b *Backend, seen *Seen) bool {
	return b.Defined || b.MayDefine || b.Dropped || seen.Defined
}

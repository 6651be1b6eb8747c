package sqltext

// TxnModes encodes the combination of transaction modes of a BEGIN as a number below TxnModesCount. It is 0 for a BEGIN without modes.
type TxnModes uint8

// TxnModesCount is the number of distinct TxnModes values.
const TxnModesCount = TxnModes(len(levelSQL) * len(accessSQL) * len(deferralSQL))

// modeChoices is the decoded form of TxnModes: an index into each of levelSQL, accessSQL and deferralSQL. Index 0 leaves a mode to the
// session's default.
type modeChoices struct{ level, access, deferral int }

const (
	levelUncommitted, levelCommitted, levelRepeatable, levelSerializable = 1, 2, 3, 4
	accessReadOnly, accessReadWrite                                      = 1, 2
	deferrable, notDeferrable                                            = 1, 2
)

var (
	levelSQL = [...]string{
		levelUncommitted:  " ISOLATION LEVEL READ UNCOMMITTED",
		levelCommitted:    " ISOLATION LEVEL READ COMMITTED",
		levelRepeatable:   " ISOLATION LEVEL REPEATABLE READ",
		levelSerializable: " ISOLATION LEVEL SERIALIZABLE",
	}
	accessSQL   = [...]string{accessReadOnly: " READ ONLY", accessReadWrite: " READ WRITE"}
	deferralSQL = [...]string{deferrable: " DEFERRABLE", notDeferrable: " NOT DEFERRABLE"}

	levelIsolation = [...]Isolation{
		levelUncommitted:  ReadCommitted,
		levelCommitted:    ReadCommitted,
		levelRepeatable:   RepeatableRead,
		levelSerializable: Serializable,
	}
)

func (c modeChoices) encode() TxnModes {
	return TxnModes((c.level*len(accessSQL)+c.access)*len(deferralSQL) + c.deferral)
}

func (m TxnModes) decode() modeChoices {
	levelAndAccess := int(m) / len(deferralSQL)
	return modeChoices{level: levelAndAccess / len(accessSQL), access: levelAndAccess % len(accessSQL), deferral: int(m) % len(deferralSQL)}
}

// BeginSQL returns a BEGIN with these modes.
func (m TxnModes) BeginSQL() string {
	c := m.decode()
	return "BEGIN" + levelSQL[c.level] + accessSQL[c.access] + deferralSQL[c.deferral]
}

// IsReadOnly reports whether the modes include READ ONLY.
func (m TxnModes) IsReadOnly() bool { return m.decode().access == accessReadOnly }

// NeedsPrimary reports whether a standby refuses a BEGIN with these modes.
func (m TxnModes) NeedsPrimary() bool {
	c := m.decode()
	return c.access == accessReadWrite || c.level == levelSerializable
}

// parseMode parses one transaction mode into c. t is the mode's first token, and next returns the following tokens. It returns false for a
// syntax error.
func (c *modeChoices) parseMode(l *Lexer, t Token, next func() Token) bool {
	if l.Is(t, "deferrable") {
		c.deferral = deferrable
		return true
	}
	switch second := next(); {
	case l.Is(t, "not") && l.Is(second, "deferrable"):
		c.deferral = notDeferrable
	case l.Is(t, "read") && l.Is(second, "only"):
		c.access = accessReadOnly
	case l.Is(t, "read") && l.Is(second, "write"):
		c.access = accessReadWrite
	case l.Is(t, "isolation") && l.Is(second, "level"):
		c.level = parseIsolationLevel(l, next)
		return c.level != 0
	default:
		return false
	}
	return true
}

// parseIsolationLevel parses the words after ISOLATION LEVEL. It returns an index into levelSQL, or 0 for a syntax error.
func parseIsolationLevel(l *Lexer, next func() Token) int {
	first := next()
	if l.Is(first, "serializable") {
		return levelSerializable
	}
	switch second := next(); {
	case l.Is(first, "repeatable") && l.Is(second, "read"):
		return levelRepeatable
	case l.Is(first, "read") && l.Is(second, "committed"):
		return levelCommitted
	case l.Is(first, "read") && l.Is(second, "uncommitted"):
		return levelUncommitted
	}
	return 0
}

// parseTxnModes parses the transaction modes from t to the end of the statement, and also returns the token that ends the statement. If two
// modes contradict each other, the later mode wins, as in the server.
func parseTxnModes(l *Lexer, t Token, next func() Token) (c modeChoices, end Token, ok bool) {
	for isFirst := true; !t.EndsStatement(); isFirst = false {
		if t.Char == ',' && !isFirst {
			t = next()
		}
		if !c.parseMode(l, t, next) {
			return c, t, false
		}
		t = next()
	}
	return c, t, true
}

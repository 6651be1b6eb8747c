package sqltext

// Modes numbers the combinations of transaction modes that a BEGIN can have. It is less than AllModes, and 0 for a BEGIN without any.
type Modes uint8

// AllModes is the number of combinations.
const AllModes = Modes(len(levelSQL) * len(accessSQL) * len(deferralSQL))

// modeChoices has an index into each of the three lists below. 0 leaves a mode to the session's default.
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

func (c modeChoices) number() Modes {
	return Modes((c.level*len(accessSQL)+c.access)*len(deferralSQL) + c.deferral)
}

func (m Modes) choices() modeChoices {
	levelAndAccess := int(m) / len(deferralSQL)
	return modeChoices{level: levelAndAccess / len(accessSQL), access: levelAndAccess % len(accessSQL), deferral: int(m) % len(deferralSQL)}
}

// BeginSQL returns a BEGIN with these modes.
func (m Modes) BeginSQL() string {
	c := m.choices()
	return "BEGIN" + levelSQL[c.level] + accessSQL[c.access] + deferralSQL[c.deferral]
}

// IsReadOnly reports whether READ ONLY is among them.
func (m Modes) IsReadOnly() bool { return m.choices().access == accessReadOnly }

// NeedsPrimary reports whether a standby refuses such a BEGIN.
func (m Modes) NeedsPrimary() bool {
	c := m.choices()
	return c.access == accessReadWrite || c.level == levelSerializable
}

// read takes one mode, whose first token is t and whose others come from next. It reports false for a syntax error.
func (c *modeChoices) read(l *Lexer, t Token, next func() Token) bool {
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
		c.level = readLevel(l, next)
		return c.level != 0
	default:
		return false
	}
	return true
}

// readLevel returns 0 for a syntax error.
func readLevel(l *Lexer, next func() Token) int {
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

// readModes reads from t up to the end of the statement, and returns the token that ends it. Of two modes that contradict each other the
// last holds, as in the server.
func readModes(l *Lexer, t Token, next func() Token) (c modeChoices, end Token, ok bool) {
	for isFirst := true; !t.Ends(); isFirst = false {
		if t.Sign == ',' && !isFirst {
			t = next()
		}
		if !c.read(l, t, next) {
			return c, t, false
		}
		t = next()
	}
	return c, t, true
}

package outcome

import (
	"slices"

	"fencepost/internal/ownsql"
	"fencepost/internal/wire"
)

// Level is how far a commit must have reached the synchronous standbys before the server reports success. A higher one includes the lower.
type Level uint8

// The levels, by their values of synchronous_commit.
const (
	// LevelLocal also stands for "off". Both wait for no standby.
	LevelLocal Level = iota
	LevelRemoteWrite
	LevelOn
	LevelRemoteApply
)

var levelNames = []string{"local", "remote_write", "on", "remote_apply"}

// String is the value of synchronous_commit.
func (l Level) String() string { return levelNames[l] }

// parseLevel takes a value that it does not know for the highest level.
func parseLevel(setting []byte) Level {
	if string(setting) == "off" {
		return LevelLocal
	}
	index := slices.IndexFunc(levelNames, func(name string) bool { return name == string(setting) })
	if index < 0 {
		return LevelRemoteApply
	}
	return Level(index)
}

// ConfirmationQuery returns when the synchronous standbys have all that was committed before it, at this level. An ordinary role cannot
// see their positions, and a commit waits for them only if it has written WAL. Making and removing a large object writes WAL, needs no
// privilege, leaves nothing behind and is not replicated logically.
func (l Level) ConfirmationQuery() string {
	return "SET transaction_read_only = off;" + ownsql.Prologue + ownsql.CatalogOnly +
		";SET LOCAL synchronous_commit = " + l.String() + ";SELECT lo_unlink(lo_create(0))"
}

// IsConfirmed takes the answers to a ConfirmationQuery. A server whose wait was cancelled reports success after a warning.
func IsConfirmed(answers []byte) bool {
	hasRow := false
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgErrorResponse || m.Type == wire.MsgNoticeResponse {
			return false
		}
		hasRow = hasRow || m.Type == wire.MsgDataRow
	}
	return hasRow
}

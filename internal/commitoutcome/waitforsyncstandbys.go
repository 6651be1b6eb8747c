package commitoutcome

import (
	"slices"

	"fencepost/internal/ownsql"
	"fencepost/internal/wire"
)

// SyncCommitLevel is how far a commit must have reached the synchronous standbys before the server reports success. A higher level includes
// the lower levels.
type SyncCommitLevel uint8

// The levels, by their values of synchronous_commit.
const (
	// LevelLocal also stands for "off". Both wait for no standby.
	LevelLocal SyncCommitLevel = iota
	LevelRemoteWrite
	LevelOn
	LevelRemoteApply
)

var levelNames = []string{"local", "remote_write", "on", "remote_apply"}

// String is the value of synchronous_commit.
func (l SyncCommitLevel) String() string { return levelNames[l] }

// parseLevel parses a value of synchronous_commit. An unknown value counts as the highest level.
func parseLevel(setting []byte) SyncCommitLevel {
	if string(setting) == "off" {
		return LevelLocal
	}
	index := slices.IndexFunc(levelNames, func(name string) bool { return name == string(setting) })
	if index < 0 {
		return LevelRemoteApply
	}
	return SyncCommitLevel(index)
}

// StandbyWaitQuery returns a query that waits until the synchronous standbys have all earlier commits, at level l. An ordinary role cannot
// see the standbys' positions, and a commit waits for them only if it has written WAL. So the query creates and removes a large object.
// That writes WAL, needs no privilege, leaves nothing behind and is not replicated logically.
func (l SyncCommitLevel) StandbyWaitQuery() string {
	return "SET transaction_read_only = off;" + ownsql.Prologue + ownsql.SetSafeSearchPath +
		";SET LOCAL synchronous_commit = " + l.String() + ";SELECT lo_unlink(lo_create(0))"
}

// StandbyWaitSucceeded reports whether the answers to a StandbyWaitQuery show that the wait has completed. A notice counts as a failure,
// because a server whose wait was cancelled reports success after a warning.
func StandbyWaitSucceeded(answers []byte) bool {
	hasRow := false
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgErrorResponse || m.Type == wire.MsgNoticeResponse {
			return false
		}
		hasRow = hasRow || m.Type == wire.MsgDataRow
	}
	return hasRow
}

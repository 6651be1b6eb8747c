package client

import (
	"slices"

	"fencepost/internal/monotime"
)

// maxOwnProcesses bounds the IDs that are kept for one client. A client that asks for more is taken to know every ID.
const maxOwnProcesses = 1024

// KnownProcesses records how a client has learnt the IDs of server processes. A nil pointer stands for a client that has learnt nothing.
type KnownProcesses struct {
	// own has the IDs that pg_backend_pid() has reported to the client, in ascending order.
	own []uint32
	// listedAt is when the client has last read pg_stat_activity or a similar view. mayListUnseen says that it can do so at any time
	// without Fencepost noticing.
	listedAt      monotime.Time
	mayListUnseen bool
}

// EnsureKnownProcesses returns the client's KnownProcesses, and allocates them if the client has none.
func (s *SessionState) EnsureKnownProcesses() *KnownProcesses {
	if s.KnownProcesses == nil {
		s.KnownProcesses = new(KnownProcesses)
	}
	return s.KnownProcesses
}

// NoteOwn notes that pg_backend_pid() reports id to the client.
func (k *KnownProcesses) NoteOwn(id uint32) {
	if at, found := slices.BinarySearch(k.own, id); !found && len(k.own) < maxOwnProcesses {
		k.own = slices.Insert(k.own, at, id)
	}
}

// MayTakeForOwn reports whether the client may believe that id is the ID of its own server process. k may be nil.
func (k *KnownProcesses) MayTakeForOwn(id uint32) bool {
	if k == nil {
		return false
	}
	_, found := slices.BinarySearch(k.own, id)
	return found || len(k.own) == maxOwnProcesses
}

// NoteListing notes that the client reads pg_stat_activity or a similar view. mayRepeatUnseen says that later reads will not be noted.
func (k *KnownProcesses) NoteListing(now monotime.Time, mayRepeatUnseen bool) {
	k.listedAt = now
	k.mayListUnseen = k.mayListUnseen || mayRepeatUnseen
}

// ListedAt returns when the client may last have read pg_stat_activity or a similar view, or 0 if it has not. k may be nil.
func (k *KnownProcesses) ListedAt(now monotime.Time) monotime.Time {
	switch {
	case k == nil:
		return 0
	case k.mayListUnseen:
		return now
	}
	return k.listedAt
}

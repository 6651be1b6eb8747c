// Package store is the only code that touches a shard's state file. Several processes may share the file, so a write locks, reads,
// merges and replaces. Every call blocks for as long as the disk does.
//
//	<state_file>.record   the known.Record, without its notice and its lost commits
//	<state_file>          the part of it that every release reads (released.go); without this file, the record does not count
//	<state_file>.primary  the last primary, for releases since 0.3.0
//	<state_file>.notice   the webhook's last report
//	<state_file>.lost     the failovers that lost commits
//	<state_file>.lock     empty
package store

import (
	"bytes"
	"cmp"
	"os"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/known"
	"fencepost/internal/role"
)

// Patience is how long anybody waits for a state file to be read. Clients wait too, so a disk that hangs must not hold them for ever.
const Patience = 10 * time.Second

// seenEvery keeps a file within a minute of when the floor was last seen. A FORGET voids what was seen before it, and a member must
// not lose a floor by it that it has seen since.
const seenEvery = 50 * time.Second

// Disk is the store of real files.
type Disk struct{}

// Load returns what the files at path hold. It logs and skips a file that cannot be used. With a guessed floor the shard would have no
// primary until somebody ran FORGET, while without one it is as safe as a shard without a state file.
func (Disk) Load(path string, log zerolog.Logger) known.Record {
	found := readAll(path, readText)
	r := found.decode(true)
	for _, p := range parts {
		if err := found.problems[p.suffix]; err != nil {
			log.WithLevel(p.level).Str("state_file", path+p.suffix).Err(err).Msg(p.unusable)
		}
	}
	if len(found.skippedClaims) > 0 {
		log.Error().Str("state_file", path).Strs("hosts", found.skippedClaims).Msg("shard: claims in the state file make no sense and are skipped")
	}
	if r.OwnFloor() != (role.Floor{}) {
		log.Info().Str("state_file", path).Stringer("floor", r.OwnFloor()).Int("claims", len(r.Claims)).Msg("shard: state file read")
	}
	return r
}

// Save adds a record to the files at path, and returns what they held before. It writes only the files that change. After a crash
// each of them is the old one or the new one, whole.
func (Disk) Save(path string, own known.Record) (stored known.Record, err error) {
	if err := checkReplaceable(path); err != nil {
		return stored, err
	}
	defer lock(path + ".lock")()
	found := readAll(path, readRegularText)
	stored = found.decode(false)
	merged := known.Learn(own, stored)
	if isOnlySeenAgain(stored, merged) {
		merged = stored
	}
	for _, p := range parts { // The floor is written even if a companion fails.
		err = cmp.Or(err, p.update(path, found.texts[p.suffix], merged))
	}
	return stored, err
}

func isOnlySeenAgain(stored, merged known.Record) bool {
	isRecent := merged.Floor.Seen.Sub(stored.Floor.Seen) < seenEvery
	merged.Floor.Seen, merged.Floor.Host = stored.Floor.Seen, stored.Floor.Host
	return isRecent && known.Equal(stored, merged)
}

// update replaces or removes the part's file, unless its text is right already.
func (p part) update(path string, found []byte, r known.Record) error {
	text, err := encode(p.content(r))
	switch {
	case err != nil || bytes.Equal(text, found):
		return err
	case text != nil:
		return replaceFile(path+p.suffix, text)
	case p.suffix == primarySuffix && r.OwnFloor() != role.Floor{}:
		return os.Remove(path + p.suffix)
	}
	return nil
}

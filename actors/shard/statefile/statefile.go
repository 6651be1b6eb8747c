// Package statefile is the only code that touches a shard's state file. Several processes may share the file, so a write takes a lock,
// reads the file, merges, and replaces the file. Load and Save block for as long as the disk does.
//
//	<state_file>.record   the shardstate.Record, without its notice and its lost commits
//	<state_file>          the floor, the hold and the bans once more (legacyformat.go); without this file, .record is ignored
//	<state_file>.notice   the webhook's last notice
//	<state_file>.lost     the failovers that may have lost commits
//	<state_file>.lock     empty
//	<state_file>.owner    only beside a default state file: its process, its shard and its hosts (owner.go)
//	<state_file>.inuse    only beside a default state file: empty, and locked while its process runs
//	<state_file>.primary  the last primary, as releases 0.3.0 to 0.7.0 stored it; Load reads it, and Save removes it
package statefile

import (
	"bytes"
	"cmp"
	"os"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// ReadTimeout is how long anybody waits for a state file to be read. Clients wait too, so a disk that hangs must not hold them for ever.
const ReadTimeout = 10 * time.Second

// floorSeenWriteInterval is how often the file is rewritten if only the floor's last sighting has changed. It keeps the stored time of that
// sighting within a minute of the true time. The time matters because a FORGET clears a floor that was last seen before it, and a member
// must not lose a floor that it has seen since the FORGET.
const floorSeenWriteInterval = 50 * time.Second

// Disk loads and saves records in real files.
type Disk struct{}

// Load returns the record that the files at path hold. It logs and skips a file that cannot be used. A guessed floor could leave the shard
// without a primary until somebody ran FORGET, while a shard without a floor is as safe as a shard without a state file.
func (Disk) Load(path string, log zerolog.Logger) shardstate.Record {
	found := readAll(path, readText)
	r := found.decode(true)
	for _, p := range readableSpecs {
		if err := found.problems[p.suffix]; err != nil {
			log.WithLevel(p.unusableLevel).Str("state_file", path+p.suffix).Err(err).Msg(p.unusableMessage)
		}
	}
	if len(found.skippedClaims) > 0 {
		log.Error().Str("state_file", path).Strs("hosts", found.skippedClaims).Msg("shard: claims in the state file make no sense and are skipped")
	}
	if r.FloorWithoutPeerClaims() != (role.Floor{}) {
		log.Info().Str("state_file", path).Stringer("floor", r.FloorWithoutPeerClaims()).Int("claims", len(r.Claims)).Msg("shard: state file read")
	}
	return r
}

// Save merges a record into the files at path, and returns the record that they held before. It writes only the files that change. A new
// sighting of the floor alone is written at most once per floorSeenWriteInterval. After a crash, each file is complete, in either its old
// or its new version.
func (Disk) Save(path string, own shardstate.Record) (stored shardstate.Record, err error) {
	if err := checkReplaceable(path); err != nil {
		return stored, err
	}
	defer lockFile(path + ".lock")()
	found := readAll(path, readRegularText)
	stored = found.decode(false)
	merged := shardstate.Reconcile(own, stored)
	if differsOnlyInRecentSighting(stored, merged) {
		merged = stored
	}
	for _, p := range fileSpecs { // A file that fails does not keep the others from being written.
		err = cmp.Or(err, p.writeIfChanged(path, found.texts[p.suffix], merged))
	}
	if err == nil && recordContent(merged) != nil {
		// The .record file now has the last primary, and a .primary file would go out of date. If the file cannot be removed, or 0.7.0
		// writes it again, checkCompanion rejects it once the floor has been seen again.
		_ = os.Remove(path + primarySuffix)
	}
	return stored, err
}

func differsOnlyInRecentSighting(stored, merged shardstate.Record) bool {
	isRecent := merged.Floor.Seen.Sub(stored.Floor.Seen) < floorSeenWriteInterval
	merged.Floor.Seen = stored.Floor.Seen
	merged.Floor.Host = stored.Floor.Host
	return isRecent && shardstate.Equal(stored, merged)
}

// writeIfChanged writes the part of r that belongs in p's file, unless found, the file's current text, is up to date. If that part is
// empty, the file is left as it is.
func (p fileSpec) writeIfChanged(path string, found []byte, r shardstate.Record) error {
	text, err := encode(p.content(r))
	if err != nil || text == nil || bytes.Equal(text, found) {
		return err
	}
	return replaceFile(path+p.suffix, text)
}

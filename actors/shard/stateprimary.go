package shard

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"time"

	"fencepost/internal/textfile"
)

// The last primary and its position are kept in a file of their own, beside the state file. Every shard has them, and the first
// release ignores a state file that has a key which it does not know. A rollback to it would otherwise lose the floor.

// primarySuffix is appended to the path of the state file.
const primarySuffix = ".primary"

// primaryRecord is what that file holds, as JSON.
type primaryRecord struct {
	copyRecord
	Committed uint64 `json:"position,string"`
	Ended     uint64 `json:"transactions,string"`
	Cascaded  int    `json:"cascaded_standbys,omitempty"`
	// Generation and Seen are those of the state file that was written next.
	Generation uint64    `json:"generation"`
	Seen       time.Time `json:"seen"`
}

// writePrimary replaces the file beside the state file at path, or removes it if no primary is known.
func writePrimary(path string, s *state) error {
	path += primarySuffix
	if s.learnt.Primary.Host == "" {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	server := newCopyRecord(s.learnt.Primary)
	server.StartedMicros = s.committed.StartedMicros
	text, err := json.Marshal(primaryRecord{server, s.committed.Position, s.committed.Ended, s.learnt.Cascaded, s.floor.Generation, stamp(s.seen)})
	if err != nil {
		return err
	}
	return replaceFile(path, append(text, '\n'))
}

// readPrimary returns the record that belongs to a state file, or the zero record and the reason why there is none. An older
// version that has run since has rewritten only the state file, and may have had another primary.
func readPrimary(path string, main *stateRecord) (primaryRecord, error) {
	text, err := textfile.Read(path + primarySuffix)
	if err != nil {
		return primaryRecord{}, err
	}
	var r primaryRecord
	if err := json.Unmarshal(text, &r); err != nil {
		return primaryRecord{}, err
	}
	if r.SystemID != main.SystemID || r.Generation != main.Generation || r.Seen.Before(main.Seen) {
		return primaryRecord{}, errors.New("it does not belong to the present state file")
	}
	return r, nil
}

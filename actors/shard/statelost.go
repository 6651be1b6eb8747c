package shard

import (
	"encoding/json"
	"errors"
	"io/fs"
	"slices"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/lost"
	"fencepost/internal/textfile"
)

// lostSuffix is appended to the path of the state file, for the failovers that lost commits. They have a file of their own, because
// an older version would drop them when it rewrites the state file.
const lostSuffix = ".lost"

// readLost reads the file beside the state file at path. A missing file is an empty list.
func readLost(path string) (lost.List, error) {
	text, err := textfile.Read(path + lostSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var list lost.List
	if err := json.Unmarshal(text, &list); err != nil {
		return nil, err
	}
	return list, nil
}

// recallLost is readLost for the start of a shard.
func recallLost(path string, log zerolog.Logger) *MergeLostCommits {
	list, err := readLost(path)
	if err != nil {
		log.Error().Str("state_file", path+lostSuffix).Err(err).
			Msg("shard: the record of lost commits cannot be read: look for \"lost tail\" in earlier logs")
	}
	return &MergeLostCommits{Failovers: list}
}

// writeLost adds a list to the file. It does not overwrite the file's entries, because during an upgrade two processes share it.
func writeLost(path string, list lost.List) error {
	if len(list) == 0 {
		return nil
	}
	stored, _ := readLost(path) // An unreadable file is replaced.
	merged := stored.Merge(list...)
	if slices.Equal(merged, stored) {
		return nil
	}
	text, err := json.Marshal(merged)
	if err != nil {
		return err
	}
	path += lostSuffix
	return replaceFile(path, append(text, '\n'))
}

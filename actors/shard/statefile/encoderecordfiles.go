package statefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/lostcommits"
	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// Each file's name is the setting state_file followed by one of these suffixes.
const (
	mainSuffix    = ""
	recordSuffix  = ".record"
	primarySuffix = ".primary"
	NoticeSuffix  = ".notice"
	lostSuffix    = ".lost"
)

// fileSpec describes one of the files in which a shard's record is stored.
type fileSpec struct {
	suffix string
	// content returns the file's part of a record, as a value for JSON, or nil if there is nothing to store.
	content func(shardstate.Record) any
	// unusableMessage is logged at unusableLevel if the file cannot be used.
	unusableLevel   zerolog.Level
	unusableMessage string
}

// fileSpecs lists the files in the order in which they are written. The .record file comes first, so that after a crash between two writes
// it has what the other files lack.
var fileSpecs = []fileSpec{
	{recordSuffix, recordContent, zerolog.WarnLevel, "shard: the record beside the state file cannot be used: only the state file is read"},
	{mainSuffix, mainContent, zerolog.ErrorLevel,
		"shard: the state file cannot be used and is ignored: a primary on an older timeline than the last one would not be noticed"},
	{NoticeSuffix, noticeContent, zerolog.ErrorLevel, "shard: the kept notice cannot be used and is ignored: post the last notice again"},
	{lostSuffix, lostContent, zerolog.ErrorLevel, `shard: the record of lost commits cannot be read: look for "lost tail" in earlier logs`},
}

// readableSpecs adds the .primary file, which is never written and so has no content function.
var readableSpecs = append(slices.Clone(fileSpecs), fileSpec{
	suffix:          primarySuffix,
	unusableLevel:   zerolog.WarnLevel,
	unusableMessage: "shard: the last primary's position is not known: until that server has answered, a copy that lacks its commits would not be noticed",
})

func recordContent(r shardstate.Record) any {
	if r.FloorWithoutPeerClaims() == (role.Floor{}) {
		return nil
	}
	r.WebhookNotice = nil
	r.LostCommits = nil
	return r
}

func noticeContent(r shardstate.Record) any {
	if r.WebhookNotice == nil {
		return nil
	}
	return r.WebhookNotice
}

func lostContent(r shardstate.Record) any {
	if len(r.LostCommits) == 0 {
		return nil
	}
	return r.LostCommits
}

func encode(content any) ([]byte, error) {
	if content == nil {
		return nil, nil
	}
	text, err := json.Marshal(content)
	return append(text, '\n'), err
}

// loadedFiles holds the contents of a shard's files as they were read, by suffix. A missing file has neither a text nor a problem.
type loadedFiles struct {
	path          string
	texts         map[string][]byte
	problems      map[string]error
	skippedClaims []string
}

// readAll reads the files in the opposite order to that in which they are written. Load takes no lock, and in this order it never finds
// the .record file older than the main file while another process saves.
func readAll(path string, read func(path string) ([]byte, error)) *loadedFiles {
	f := &loadedFiles{path: path, texts: map[string][]byte{}, problems: map[string]error{}}
	for _, p := range slices.Backward(readableSpecs) {
		text, err := read(path + p.suffix)
		if err == nil {
			f.texts[p.suffix] = text
		} else if !errors.Is(err, fs.ErrNotExist) {
			f.problems[p.suffix] = err
		}
	}
	return f
}

// parse decodes the JSON of the file with this suffix. It returns false if the file is missing or unusable. It skips unknown keys, because
// a later version has written them, and a rollback must not lose the floor. check may be nil.
func parse[T any](f *loadedFiles, suffix string, check func(T) error) (content T, ok bool) {
	text, exists := f.texts[suffix]
	if !exists {
		return content, false
	}
	var parsed T
	err := json.Unmarshal(text, &parsed)
	if err == nil && check != nil {
		err = check(parsed)
	}
	if err != nil {
		f.problems[suffix] = fmt.Errorf("%s: %w", f.path+suffix, err)
		return content, false
	}
	return parsed, true
}

// decode returns the shard's record, put together from all its files. The main file is decoded only if it does not match the .record file.
// isFirstRead decides how its facts are then dated; see decodeLegacy.
func (f *loadedFiles) decode(isFirstRead bool) (r shardstate.Record) {
	// An operator who deletes the state file means to delete the .record file too.
	if _, exists := f.texts[mainSuffix]; exists || f.problems[mainSuffix] != nil {
		r, _ = parse(f, recordSuffix, func(r shardstate.Record) error { return checkFloor(r.FloorWithoutPeerClaims()) })
	}
	expected, _ := encode(mainContent(r)) // r was just decoded from JSON, so it encodes
	isWrittenWithRecord := expected != nil && bytes.Equal(expected, f.texts[mainSuffix])
	if !isWrittenWithRecord {
		r = shardstate.Reconcile(f.decodeLegacy(r, isFirstRead), r)
	}
	if notice, ok := parse(f, NoticeSuffix, checkNotice); ok {
		r.WebhookNotice = &notice
	}
	failovers, _ := parse[lostcommits.List](f, lostSuffix, nil)
	r.LostCommits = lostcommits.List(nil).Merge(failovers...)
	return r
}

func checkFloor(floor role.Floor) error {
	if floor.Timeline != 0 && floor.SystemID == 0 {
		return errors.New("a timeline without a system identifier")
	}
	return nil
}

// checkNotice rejects a stored webhook report that lacks its generation or its time. An empty JSON object would otherwise be read as "there
// is no primary".
func checkNotice(n shardstate.WebhookNotice) error {
	if n.Generation == 0 || n.PostedAt.IsZero() {
		return errors.New("the report lacks its generation or its time")
	}
	return nil
}

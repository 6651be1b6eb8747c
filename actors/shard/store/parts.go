package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/known"
	"fencepost/actors/shard/lost"
	"fencepost/internal/role"
)

// The suffixes make the names of the files from state_file.
const (
	mainSuffix    = ""
	recordSuffix  = ".record"
	primarySuffix = ".primary"
	NoticeSuffix  = ".notice"
	lostSuffix    = ".lost"
)

// part is one of the files.
type part struct {
	suffix string
	// content is what the file holds of a record, as a value for JSON, or nil.
	content func(known.Record) any
	// unusable is logged at level if the file cannot be used.
	level    zerolog.Level
	unusable string
}

// parts are in the order of writing. After a crash in between, the record has what the others lack.
var parts = []part{
	{recordSuffix, recordContent, zerolog.WarnLevel, "shard: the record beside the state file cannot be used: only the state file is read"},
	{primarySuffix, primaryContent, zerolog.WarnLevel,
		"shard: the last primary's position is not known: until that server has answered, a copy that lacks its commits would not be noticed"},
	{mainSuffix, mainContent, zerolog.ErrorLevel,
		"shard: the state file cannot be used and is ignored: a primary on an older timeline than the last one would not be noticed"},
	{NoticeSuffix, noticeContent, zerolog.ErrorLevel, "shard: the kept notice cannot be used and is ignored: post the last notice again"},
	{lostSuffix, lostContent, zerolog.ErrorLevel, `shard: the record of lost commits cannot be read: look for "lost tail" in earlier logs`},
}

func recordContent(r known.Record) any {
	if r.OwnFloor() == (role.Floor{}) {
		return nil
	}
	r.Notice, r.Lost = nil, nil
	return r
}

func noticeContent(r known.Record) any {
	if r.Notice == nil {
		return nil
	}
	return r.Notice
}

func lostContent(r known.Record) any {
	if len(r.Lost) == 0 {
		return nil
	}
	return r.Lost
}

func encode(content any) ([]byte, error) {
	if content == nil {
		return nil, nil
	}
	text, err := json.Marshal(content)
	return append(text, '\n'), err
}

// files are the parts as they were found, by suffix. A missing file has neither a text nor a problem.
type files struct {
	path          string
	texts         map[string][]byte
	problems      map[string]error
	skippedClaims []string
}

func readAll(path string, read func(path string) ([]byte, error)) *files {
	f := &files{path: path, texts: map[string][]byte{}, problems: map[string]error{}}
	for _, p := range parts {
		text, err := read(path + p.suffix)
		if err == nil {
			f.texts[p.suffix] = text
		} else if !errors.Is(err, fs.ErrNotExist) {
			f.problems[p.suffix] = err
		}
	}
	return f
}

// parse returns the JSON of a part, and false if the file is missing or unusable. It skips unknown keys: they are a later version's,
// and a rollback must not cost the floor. check may be nil.
func parse[T any](f *files, suffix string, check func(T) error) (content T, ok bool) {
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

// decode returns the record that the files hold together. See released for isFirstRead.
func (f *files) decode(isFirstRead bool) (r known.Record) {
	// An operator who deletes the state file means its record too.
	if _, exists := f.texts[mainSuffix]; exists || f.problems[mainSuffix] != nil {
		r, _ = parse(f, recordSuffix, func(r known.Record) error { return checkFloor(r.OwnFloor()) })
	}
	expected, _ := encode(mainContent(r)) // It has just been JSON.
	isWrittenWithRecord := expected != nil && bytes.Equal(expected, f.texts[mainSuffix])
	if !isWrittenWithRecord {
		r = known.Learn(f.released(isFirstRead), r)
	}
	if notice, ok := parse(f, NoticeSuffix, checkNotice); ok {
		r.Notice = &notice
	}
	failovers, _ := parse[lost.List](f, lostSuffix, nil)
	r.Lost = lost.List(nil).Merge(failovers...)
	return r
}

func checkFloor(floor role.Floor) error {
	if floor.Timeline != 0 && floor.SystemID == 0 {
		return errors.New("a timeline without a system identifier")
	}
	return nil
}

// checkNotice keeps an empty object from passing for "there is no primary".
func checkNotice(n known.Notice) error {
	if n.Generation == 0 || n.Posted.IsZero() {
		return errors.New("the report lacks its generation or its time")
	}
	return nil
}

// Package config reads Fencepost's settings file (fencepost.toml) and answers what holds for a database and a user.
//
// The settings are the fields of Fencepost, Shard, Database, User, Fleet and CancelPeer. A field's comment and tags are the
// single source of its meaning, key, unit, default, range and reloadability: decoding, validation, SHOW CONFIG (Rows),
// reload (Changes, Reloaded) and the commented example file (Example) are all derived from them.
//
// Tags: key (the TOML key), default (as it would be written, without quotes; absent: inherited or none), min and max
// (inclusive, in the field's type), unit (where the type does not say it), reload ("yes", or "restart" when only a new
// process applies a change), example (the value Example shows where there is no default), group (the heading in Example
// that begins here), compare (a FleetMismatchKind; without it, the members of a fleet do not compare the setting).
//
// Nothing is ever corrected: a file either holds, or Load returns every problem in it.
package config

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"fencepost/internal/auth/hba"
	"fencepost/internal/textfile"
)

// Config is one settings file, complete and valid. It is immutable once loaded and may be shared by any goroutine.
type Config struct {
	// Path of the file as given to Load.
	Path string
	// Fencepost is the section [fencepost], defaults filled in.
	Fencepost Fencepost
	// Shards by name: the sections [shards.NAME] and one for each distinct list of hosts written in a database. The
	// names of the latter are made of their hosts and always contain a colon, which a written name never does.
	Shards map[string]*Shard
	// Databases by name as clients ask for it; "*" applies to every name that is not listed. Use Config.Database.
	Databases map[string]*Database
	// Users by name.
	Users map[string]*User
	// Fleet is the section [fleet]; nil: none.
	Fleet *Fleet
	// Peers by peer_id: the sections [peers.NUMBER].
	Peers map[int]*CancelPeer

	// Rules and Maps say who may log in how, with auth_type = "hba"; else nil.
	Rules *hba.Rules
	Maps  *hba.Maps

	// NeedRestart are the keys whose values in the file only a new process applies; set by Reloaded.
	NeedRestart []string
	// StartObstacles are mistakes that a reload has accepted, and that a new process would refuse. They have no secrets.
	StartObstacles []string
	// IgnoredOldPasswords says, by user, why the third field of the user's line in auth_file is not accepted as a password, and what to do.
	IgnoredOldPasswords map[string]string
	// Half is a key or certificate file that Set keeps until the next Set names the other of the pair: its key and value.
	Half [2]string

	emptyFiles []Problem                       // the empty files that need a RELOAD, as Again reports them
	keptLogins map[string]retainedMonitorLogin // by shard

	balancers []netip.Prefix // proxy_protocol_networks
	warnings  []Problem
	advice    []Problem
	origin    origin
	source    Secret            // the file's text: it may hold secrets
	files     map[string]string // read besides, with their stamps
	awaited   string            // why auth_file is not whole yet; "" if it is
}

// Load reads and validates the file at path and resolves its secrets. The error is a *Problems that lists everything
// wrong with the contents, or wraps the error of reading the file. It blocks on the disk only.
func Load(path string) (*Config, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read settings: %w", err)
	}
	return Parse(path, data)
}

// Parse is Load for contents already in memory. path is used in messages, and its directory is where relative paths of
// secrets ("file:…") begin.
func Parse(path string, data []byte) (*Config, error) {
	// The TOML parser refuses stray characters itself. It accepts U+FEFF in a string, where init and import can have written one.
	data, err := textfile.ToUTF8(data)
	if err != nil {
		return nil, &Problems{Path: path, List: []Problem{{Rule: err.Error()}}}
	}
	return parse(path, data, osSecrets{dir: filepath.Dir(path)})
}

func parse(path string, data []byte, secrets secretSource) (*Config, error) {
	return origin{}.parse(path, data, secrets)
}

// origin is what of settings is not in their text.
type origin struct {
	set  map[string]any // by Set: other values for keys of [fencepost]
	made *Translation
}

func (o origin) parse(path string, data []byte, secrets secretSource) (*Config, error) {
	seen := noted{secrets, filepath.Dir(path), map[string]string{}, map[string]bool{}}
	r := reader{path: path, data: data, secrets: seen, set: o.set}
	c := r.read()
	if len(r.problems) > 0 {
		return nil, &Problems{Path: path, List: o.made.places(r.inOrder(slices.Concat(r.problems, r.removals))), LacksVariable: len(seen.unset) > 0}
	}
	c.warnings = o.made.places(r.inOrder(r.warnings))
	if o.made != nil {
		c.warnings = append(slices.Clone(o.made.Notes), c.warnings...)
	}
	c.advice = o.made.places(r.inOrder(slices.Concat(r.advice, r.advise(c))))
	if o.made != nil {
		c.advice = append(slices.Clone(o.made.Advice), c.advice...)
	}
	c.source, c.files, c.origin = NewSecret(string(data)), seen.files, o
	c.emptyFiles = r.emptyFiles
	if len(r.removals) > 0 {
		return nil, &Problems{Path: path, List: o.made.places(r.inOrder(r.removals)), reduced: c}
	}
	return c, nil
}

// Reload reads the file again, in the form in which it was.
func (c *Config) Reload() (*Config, error) {
	if c.origin.made != nil {
		return c.reconcileReloaded(c.origin.made.Load(c.Path))
	}
	return c.reconcileReloaded(Load(c.Path))
}

// Translation is a settings file in this package's form that was made of one in another.
type Translation struct {
	Text   string
	At     []string                           // for each line of Text the one that it was made of, as file:line
	Notes  []Problem                          // what Text lacks, for Warnings
	Advice []Problem                          // on what only the original shows, for Config.Advice
	Causes []Problem                          // what explains a problem at the same place, if there is one
	Load   func(path string) (*Config, error) // makes it again
	// HasBareShardKeys says that the original has no sections for shards, so a problem names a shard's key without its section.
	HasBareShardKeys bool
	// IsOfURL says that the original is a URL.
	IsOfURL bool
}

// IsOfURL reports whether the settings were made of a URL, so that advice must not tell the user to edit them.
func (c *Config) IsOfURL() bool { return c.origin.made != nil && c.origin.made.IsOfURL }

// IsOfINI reports whether the settings were read from a pgbouncer.ini.
func (c *Config) IsOfINI() bool { return c.origin.made != nil && c.origin.made.HasBareShardKeys }

// Parse is Parse for the text, with problems and warnings at the lines of the original. path is the original's.
func (t *Translation) Parse(path string) (*Config, error) {
	c, err := origin{made: t}.parse(path, []byte(t.Text), osSecrets{dir: filepath.Dir(path)})
	if problems, ok := errors.AsType[*Problems](err); ok && !IsTolerableOnReload(err) {
		for _, cause := range t.Causes {
			if i := slices.IndexFunc(problems.List, func(p Problem) bool { return p.At == cause.At }); i >= 0 {
				problems.List = slices.Insert(problems.List, i, cause)
			}
		}
	}
	return c, err
}

func (t *Translation) places(all []Problem) []Problem {
	for i := range all {
		if t != nil && all[i].Line > 0 && all[i].Line <= len(t.At) {
			all[i].At = t.At[all[i].Line-1]
		}
		if path := all[i].path; t != nil && t.HasBareShardKeys && len(path) == 3 && path[0] == "shards" {
			all[i].Key = path[2]
		}
	}
	return all
}

package statefile

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"fencepost/actors/shard/shardstate"
)

// This file gives a state file to each shard whose settings name none (decision 0130). A shard writes only a file of its own, but it learns
// from every file that has a host in common with it.

// Process describes the process that needs default state files.
type Process struct {
	// Listeners names its addresses for clients. A process with the same ones is its predecessor, or shares its port.
	Listeners string
	// Logfile is the setting of that name.
	Logfile string
	// IsOfURL says that the process serves a URL.
	IsOfURL bool
	Shards  []Shard
}

// Default is a shard's default state file.
type Default struct {
	// Path is "" if no file can be written.
	Path string
	// Inherited is the record to begin with, if other files know more than the file at Path. Otherwise it is zero.
	Inherited shardstate.Record
}

// Defaults are the default state files of one process. The zero value has none.
type Defaults struct {
	ByShard map[string]Default
	// Problem says why a restart or a reboot would make a shard forget its failovers, or is nil.
	Problem error
	inUse   []*os.File
}

// Release lets unrelated processes take the files over.
func (d *Defaults) Release() {
	for _, f := range d.inUse {
		_ = f.Close()
	}
}

// ClaimDefaults finds or chooses the state file of each of the process's shards. It blocks for as long as the disk does. The caller must
// call Release when it no longer writes the files.
func ClaimDefaults(p Process) *Defaults {
	if len(p.Shards) == 0 {
		return &Defaults{}
	}
	folders := findFolders(p.Logfile)
	c := claimer{
		Defaults: &Defaults{ByShard: map[string]Default{}, Problem: folders.problem},
		process:  p,
		machine:  thisMachine(),
		dir:      folders.writable,
		files:    listFiles(folders.searched),
	}
	if c.dir != "" {
		c.claimFiles()
	}
	for _, s := range p.Shards {
		d := c.ByShard[s.Name]
		d.Inherited = inheritedRecord(d.Path, s, c.files)
		c.ByShard[s.Name] = d
	}
	return c.Defaults
}

// FindDefault returns the path of the current user's most recent state file about the shard's servers, or "". It changes nothing.
func FindDefault(s Shard) string {
	for _, f := range listFiles(findFolders("").searched) {
		if f.record.SystemID != 0 && f.isAbout(s) {
			return f.path
		}
	}
	return ""
}

// claimer is one run of ClaimDefaults.
type claimer struct {
	*Defaults
	process Process
	machine string
	dir     string // the directory for the process's own files
	files   []foundFile
}

// claimFiles goes from the most certain match to the least, so that a new shard does not take the file of one that has kept its name.
func (c *claimer) claimFiles() {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		c.Problem = err
		return
	}
	hasSameName := func(earlier, o owner) bool { return earlier.Name == o.Name }
	// A shard's name changes with its hosts if a database or a pgbouncer.ini lists them.
	hasCommonDatabase := func(earlier, o owner) bool { return haveCommonElement(earlier.Databases, o.Databases) }
	for _, isSameShard := range []func(earlier, o owner) bool{hasSameName, hasCommonDatabase} {
		for _, o := range c.ownersWithoutFile() {
			c.claimFirst(o, c.earlierFiles(o, isSameShard))
		}
	}
	for _, o := range c.ownersWithoutFile() {
		c.claimFirst(o, c.newFiles(o))
	}
}

func (c *claimer) ownersWithoutFile() (owners []owner) {
	for _, s := range c.process.Shards {
		if c.ByShard[s.Name].Path == "" {
			owners = append(owners, owner{Listeners: c.process.Listeners, Machine: c.machine, Shard: s})
		}
	}
	return owners
}

// earlierFiles returns the files that the shard has had at the same listeners. Those of other machines come last. They count at all because
// a container gets a new name each time that it is created.
func (c *claimer) earlierFiles(o owner, isSameShard func(earlier, o owner) bool) []foundFile {
	var ofThisMachine, ofOthers []foundFile
	for _, f := range c.files {
		isEarlier := filepath.Dir(f.path) == filepath.Clean(c.dir) && f.owner.Listeners == o.Listeners && isSameShard(f.owner, o)
		switch {
		case !isEarlier || !f.isAbout(o.Shard):
		case f.owner.Machine == o.Machine:
			ofThisMachine = append(ofThisMachine, f)
		default:
			ofOthers = append(ofOthers, f)
		}
	}
	return append(ofThisMachine, ofOthers...)
}

// newFiles returns the paths at which the shard may begin a file. A URL prefers the name that release 0.7.0 uses, so that an upgrade and a
// rollback both keep the file.
func (c *claimer) newFiles(o owner) (files []foundFile) {
	if path := filepath.Join(c.dir, fileNameOfURL(o.WrittenHosts)); c.process.IsOfURL && isMissing(path+ownerSuffix) && !isOfAnotherUser(path) {
		files = append(files, foundFile{path: path})
	}
	// A file keeps its name when its shard changes, so another shard of this process may have the first name.
	name := o.fileName()
	for range len(c.process.Shards) + len(c.files) {
		f := foundFile{path: filepath.Join(c.dir, name), owner: o}
		if !slices.ContainsFunc(c.files, func(found foundFile) bool { return found.path == f.path && found.hasOwner() }) {
			return append(files, f)
		}
		name = hashedName(name)
	}
	return files
}

// claimFirst gives the shard the first of the files that no other shard or process has.
func (c *claimer) claimFirst(o owner, files []foundFile) {
	for _, f := range files {
		if c.isClaimed(f.path) {
			continue
		}
		inUse, err := f.claim(o)
		if errors.Is(err, errInUse) {
			continue
		}
		if err == nil {
			c.inUse = append(c.inUse, inUse)
			err = writeOwner(f.path, o)
		}
		// The shard keeps the path even if the disk is full, because it tries again until a write succeeds.
		c.Problem = cmp.Or(c.Problem, err)
		c.ByShard[o.Name] = Default{Path: f.path}
		return
	}
}

func (c *claimer) isClaimed(path string) bool {
	for _, d := range c.ByShard {
		if d.Path == path {
			return true
		}
	}
	return false
}

// inheritedRecord returns Default.Inherited for a shard whose own file is at path.
//
// A shard that has a record takes only a later failover of its own cluster from the others. It does not take even that after a FORGET that
// they lack, because an operator may have chosen another primary for this shard on purpose.
func inheritedRecord(path string, s Shard, files []foundFile) shardstate.Record {
	var own, others shardstate.Record
	for _, f := range files {
		if f.path == path {
			own = f.record
		}
	}
	for _, f := range files {
		isRelevant := own.SystemID == 0 || f.record.SystemID == own.SystemID
		if f.path != path && isRelevant && f.isAbout(s) && !own.HasLaterForget(f.record) {
			others = shardstate.Reconcile(others, f.record)
		}
	}
	hasLaterFailover := others.Floor.Timeline > own.Floor.Timeline && others.Floor.Seen.After(own.Floor.Seen)
	if others.SystemID == 0 || own.SystemID != 0 && !hasLaterFailover {
		return shardstate.Record{}
	}
	return shardstate.Reconcile(own, factsAboutServers(others))
}

// factsAboutServers leaves out what concerns only the process that wrote the record: its fleet, its webhook and its count of FORGETs. A
// member would pass such a FORGET on to a fleet in which nobody has ordered it.
func factsAboutServers(r shardstate.Record) shardstate.Record {
	facts := shardstate.Record{ClusterState: r.ClusterState, Bans: r.Bans, Forks: r.Forks, LostCommits: r.LostCommits}
	facts.IdentityConfidence.Since = r.IdentityConfidence.Since
	facts.IdentityConfidence.Value.Unconfirmed = r.IdentityConfidence.Value.Unconfirmed
	facts.Claims = nil
	for _, claim := range r.Claims {
		if claim.Timeline > facts.Floor.Timeline {
			facts.Floor = shardstate.TimelineSighting{Timeline: claim.Timeline, Host: claim.Host, Seen: claim.SeenAt}
		}
	}
	return facts
}

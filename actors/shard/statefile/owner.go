package statefile

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"fencepost/actors/shard/shardstate"
)

// This file tells whose a default state file is, and which servers it is about.

const (
	defaultExtension = ".state"
	ownerSuffix      = ".owner"
	inUseSuffix      = ".inuse"
	// maxHostsForSubsets bounds the search for a file that is named after some of a shard's hosts.
	maxHostsForSubsets = 10
)

// Shard describes a shard that needs a default state file.
type Shard struct {
	Name string `json:"shard"`
	// Servers are the hosts in their canonical form, or else the cluster managers that list the hosts.
	Servers   []string `json:"servers"`
	Databases []string `json:"databases"`
	// WrittenHosts are the hosts as the settings write them.
	WrittenHosts []string `json:"-"`
}

// owner is the JSON of <state_file>.owner.
type owner struct {
	Listeners string `json:"listeners"`
	Machine   string `json:"machine"`
	Shard
}

// fileName returns a name that no other owner, and no other system user, would choose.
func (o owner) fileName() string {
	return hashedName(fmt.Sprintf("%d %q %q %q %q", os.Geteuid(), o.Listeners, o.Machine, o.Name, o.Servers))
}

// fileNameOfURL returns the name that release 0.7.0 gives to the state file of a URL with these hosts.
func fileNameOfURL(hosts []string) string {
	return hashedName(strings.Join(slices.Sorted(slices.Values(hosts)), ","))
}

func hashedName(text string) string {
	digest := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x%s", digest[:8], defaultExtension)
}

// thisMachine tells apart the machines and containers that share a directory, since all of them may listen on the same port.
func thisMachine() string {
	name, _ := os.Hostname()                       // It only has to be the same each time.
	network, _ := os.Readlink("/proc/self/ns/net") // Only Linux has it.
	return strings.TrimSpace(name + " " + network)
}

// foundFile is a state file in one of the searched directories.
type foundFile struct {
	path string
	// owner is zero for a file of release 0.7.0, and for a file that state_file names.
	owner  owner
	record shardstate.Record
}

// listFiles returns the state files of this system user in dirs. The file whose floor was seen last comes first.
func listFiles(dirs []string) (files []foundFile) {
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir) // A directory that cannot be read has nothing to offer.
		var names []string
		for _, entry := range entries {
			// The state file itself is missing until a server has answered.
			if name := strings.TrimSuffix(entry.Name(), ownerSuffix); strings.HasSuffix(name, defaultExtension) {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			if path := filepath.Join(dir, name); !isOfAnotherUser(path) && !isOfAnotherUser(path+ownerSuffix) {
				files = append(files, readFoundFile(path))
			}
		}
	}
	slices.SortStableFunc(files, func(a, b foundFile) int { return b.record.Floor.Seen.Compare(a.record.Floor.Seen) })
	return files
}

func readFoundFile(path string) foundFile {
	f := foundFile{path: path, record: readAll(path, readRegularText).decode(true)}
	if text, err := readRegularText(path + ownerSuffix); err != nil || json.Unmarshal(text, &f.owner) != nil {
		f.owner = owner{}
	}
	return f
}

func (f foundFile) hasOwner() bool { return f.owner.Name != "" }

// isAbout reports whether the file has a host in common with the shard. A file without an owner does not list its hosts, but its name may
// be made of them, and its record has the address of the last primary.
func (f foundFile) isAbout(s Shard) bool {
	if f.hasOwner() {
		return haveCommonElement(f.owner.Servers, s.Servers)
	}
	return slices.Contains(s.Servers, string(f.record.Floor.Host)) || isNamedAfterSomeOf(filepath.Base(f.path), s.WrittenHosts)
}

// isNamedAfterSomeOf reports whether name is the fileNameOfURL of all the hosts or of some of them.
func isNamedAfterSomeOf(name string, hosts []string) bool {
	if len(hosts) > maxHostsForSubsets {
		return name == fileNameOfURL(hosts)
	}
	subsets := [][]string{nil}
	for _, host := range hosts {
		for _, subset := range subsets {
			subsets = append(subsets, append(slices.Clone(subset), host))
		}
	}
	return slices.ContainsFunc(subsets, func(subset []string) bool { return name == fileNameOfURL(subset) })
}

func haveCommonElement(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

// errInUse says that a running process of another owner writes the file.
var errInUse = errors.New("another process uses the file")

// claim makes o the owner of the file. The file counts as in use until the caller closes inUse, or its process ends. Processes that listen
// on the same addresses of one machine claim a file together.
func (f foundFile) claim(o owner) (inUse *os.File, err error) {
	inUse, err = os.OpenFile(f.path+inUseSuffix, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	// A file system without locks gives another error, and its files count as free.
	isHeld := errors.Is(unix.Flock(int(inUse.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK)
	isOurs := f.owner.Listeners == o.Listeners && f.owner.Machine == o.Machine
	if isHeld && !isOurs {
		_ = inUse.Close()
		return nil, errInUse
	}
	// The second attempt fails only in the moment in which a related process makes the first. Its lock then stands for both.
	_ = unix.Flock(int(inUse.Fd()), unix.LOCK_SH|unix.LOCK_NB)
	return inUse, nil
}

// writeOwner stores o beside the state file at path, unless it is there already.
func writeOwner(path string, o owner) error {
	text, err := encode(o)
	if found, _ := readRegularText(path + ownerSuffix); err != nil || slices.Equal(found, text) {
		return err
	}
	return replaceFile(path+ownerSuffix, text)
}

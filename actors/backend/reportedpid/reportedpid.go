// Package reportedpid tracks the server processes whose ID pg_backend_pid() has reported to a client.
//
// A client may remember that ID while the process goes on to serve others. This package decides whether a signal for the ID can only
// reach the client that the caller means (docs/dev/decisions/0143-shared-server-processes.md).
package reportedpid

import (
	"math"
	"sync"

	"fencepost/internal/monotime"
)

// Registry holds the processes whose ID was reported. The zero value is empty. It is safe for any goroutine.
type Registry struct {
	mu        sync.Mutex // guards processes; a Process's mutex may be locked while it is held
	processes map[*Process]struct{}
}

// ClusterHash identifies the cluster in which a process ID is valid.
type ClusterHash = [32]byte

// Process is a server process in a Registry. It is safe for any goroutine.
type Process struct {
	registry *Registry
	cluster  ClusterHash
	id       uint32

	mu sync.Mutex // guards what follows
	// knownTo is the client that knows the process as its own, or severalClients.
	knownTo uint64
	// lastClient is the present or last holder, and no other client has used the process since lastClientSince.
	lastClient      uint64
	lastClientSince monotime.Time
	isHeld          bool
	// awaitsSignal says that a signal was allowed during the present lease.
	awaitsSignal bool
}

const severalClients = math.MaxUint64

// Add registers a process whose ID is reported for the first time, to the client that holds it.
func (r *Registry) Add(cluster ClusterHash, id uint32, client uint64) *Process {
	p := &Process{registry: r, cluster: cluster, id: id, knownTo: client, lastClient: client, isHeld: true}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.processes == nil {
		r.processes = map[*Process]struct{}{}
	}
	r.processes[p] = struct{}{}
	return p
}

// Remove forgets a process whose connection is closed. p may be nil.
func (p *Process) Remove() {
	if p == nil {
		return
	}
	p.registry.mu.Lock()
	defer p.registry.mu.Unlock()
	delete(p.registry.processes, p)
}

// NoteReport notes that the ID is reported to the holder. In session mode all earlier holders have disconnected, so the ID passes to the
// new session, as when the operating system reuses it.
func (p *Process) NoteReport(inSessionMode bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if inSessionMode {
		p.knownTo = p.lastClient
	} else if p.knownTo != p.lastClient {
		p.knownTo = severalClients
	}
}

// BeginLease notes that a client begins to hold the process.
func (p *Process) BeginLease(client uint64, now monotime.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if client != p.lastClient {
		p.lastClient = client
		p.lastClientSince = now
	}
	p.isHeld = true
}

// EndLease notes that the holder leaves. It reports whether a signal for that holder may still be on its way. The connection must then be
// closed, so that the signal cannot reach the next client.
func (p *Process) EndLease() (awaitsSignal bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isHeld = false
	return p.awaitsSignal
}

// AnyProcess stands for a process ID that only the server will compute.
const AnyProcess = 0

// AllowSignal reports whether a signal for a process ID can only reach the client that the caller means. listedAt is when the caller has
// last read pg_stat_activity, or 0 if it has not.
func (r *Registry) AllowSignal(cluster ClusterHash, id uint32, listedAt monotime.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	var targets []*Process
	for p := range r.processes {
		if p.cluster != cluster || id != AnyProcess && id != p.id {
			continue
		}
		p.mu.Lock()
		defer p.mu.Unlock() // No holder may leave between the check and the mark.
		if !p.hasClearTarget(listedAt) {
			return false
		}
		targets = append(targets, p)
	}
	for _, p := range targets {
		p.awaitsSignal = p.isHeld
	}
	return true
}

func (p *Process) hasClearTarget(listedAt monotime.Time) bool {
	isAsListed := listedAt != 0 && p.lastClientSince <= listedAt
	isAsRemembered := p.isHeld && p.knownTo == p.lastClient
	return isAsListed || isAsRemembered
}

package catalogcache

import "sync"

const (
	// maxPrecautions bounds the number of keys. All records are forgotten when it is reached.
	maxPrecautions = 4096
	// patienceFactor is how much longer a precaution is kept up each time that it was given up too early, up to maxPatience.
	patienceFactor = 32
	maxPatience    = patienceFactor * patienceFactor * patienceFactor
)

// Precautions decides whether to take a costly step that only a later statement may need. Each kind of step has a key. A step is given up
// after it has been taken in vain once, and resumed when a statement needs it. If it is missed repeatedly, it is kept up for longer. A
// single need thus causes a single needless step, and a regular need causes only a few misses. The zero value is ready to use.
type Precautions struct {
	mu      sync.RWMutex
	records map[uint32]precaution
}

type precaution struct {
	// inVain counts the steps since the last need, and patience is the highest count at which another step is taken.
	inVain, patience int32
	wasMissed        bool
}

func (p precaution) isAdvised() bool { return p.inVain <= p.patience }

// IsAdvised reports whether the step should be taken.
func (p *Precautions) IsAdvised(key uint32) bool { return p.record(key).isAdvised() }

// NoteNeedless records that no statement has needed the step.
func (p *Precautions) NoteNeedless(key uint32) {
	if p.IsAdvised(key) {
		p.update(key, func(r *precaution) { r.inVain++ })
	}
}

// NoteNeeded records that a statement has needed the step. wasMissed says that the step had not been taken.
func (p *Precautions) NoteNeeded(key uint32, wasMissed bool) {
	if !wasMissed && p.record(key).inVain == 0 {
		return
	}
	p.update(key, func(r *precaution) {
		if wasMissed && r.wasMissed && !r.isAdvised() {
			r.patience = min(max(r.patience, 1)*patienceFactor, maxPatience)
		}
		r.wasMissed = r.wasMissed || wasMissed
		r.inVain = 0
	})
}

func (p *Precautions) record(key uint32) precaution {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.records[key]
}

func (p *Precautions) update(key uint32, change func(*precaution)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r, isKnown := p.records[key]
	if p.records == nil || !isKnown && len(p.records) >= maxPrecautions {
		p.records = map[uint32]precaution{}
	}
	change(&r)
	p.records[key] = r
}

package sqltext

import "slices"

// Memory spares a text that calls functions a Report of its own. The zero value is ready; one goroutine uses it at a time.
type Memory struct {
	names     map[string]string
	reports   map[string]*Report // by their Does and Functions
	functions []string
	key       []byte
}

// maxKept bounds each map of a Memory, and maxKey a key. Clients can make up names, so a full map begins anew.
const maxKept, maxKey = 1024, 512

// Read is the function of that name. In the steady state it allocates only for a Report that has more than Does and Functions.
func (m *Memory) Read(text []byte) Facts { return read(text, nil, m) }

// noteFunction adds one to the report.
func (r *reader) noteFunction(t Token) {
	m := r.memory
	if m == nil {
		r.Functions = Note(r.Functions, r.Identifier(t))
		return
	}
	var b NameBuffer
	written := r.Name(&b, t)
	name, known := m.names[string(written)]
	if !known {
		name = string(written)
		keep(&m.names, name, name)
	}
	if r.Functions == nil {
		r.Functions = m.functions[:0]
	}
	r.Functions = Note(r.Functions, name)
	m.functions = r.Functions
}

// report returns one that is equal to r, and shares no memory with the next reading. m may be nil.
func (m *Memory) report(r *Report) *Report {
	if m == nil {
		return new(*r)
	}
	m.key = append(m.key[:0], byte(r.Does), byte(r.Does>>8), byte(r.Does>>16))
	for _, name := range r.Functions {
		m.key = append(append(m.key, name...), 0)
	}
	details := len(r.Names) + len(r.ResetNames) + len(r.Parameters) + len(r.Locals) + len(r.Drops) + len(r.Executes) + len(r.Library) + len(r.Channels) + len(r.Subjects)
	shared := !r.Signals && len(m.key) <= maxKey && details == 0
	if known := m.reports[string(m.key)]; shared && known != nil {
		return known
	}
	made := new(*r)
	if made.Functions = slices.Clip(slices.Clone(r.Functions)); shared {
		keep(&m.reports, string(m.key), made)
	}
	return made
}

func keep[V any](m *map[string]V, key string, v V) {
	if *m == nil || len(*m) >= maxKept {
		*m = map[string]V{}
	}
	(*m)[key] = v
}

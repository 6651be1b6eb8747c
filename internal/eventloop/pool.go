package eventloop

// bufferPool keeps buffers of a few sizes for bytes that outlive their turn. It belongs to one loop.
type bufferPool struct {
	free     [len(poolSizes)][][]byte
	outgoing []*outgoing
}

var (
	poolSizes = [...]int{512, SmallReadSize, maxRecord + SmallReadSize, bufferSize}
	poolKeeps = [...]int{1024, 256, 32, 22} // buffers kept of each size: at most 3.5 MiB
)

// get returns an empty slice with room for n bytes.
func (p *bufferPool) get(n int) []byte {
	for i, size := range poolSizes {
		if n > size {
			continue
		}
		if k := len(p.free[i]); k > 0 {
			b := p.free[i][k-1]
			p.free[i] = p.free[i][:k-1]
			return b
		}
		return make([]byte, 0, size)
	}
	return make([]byte, 0, n)
}

// put gives back a buffer of get or append, whole and from its start; its bytes are gone from now on. A nil b is fine.
func (p *bufferPool) put(b []byte) {
	for i, size := range poolSizes {
		if cap(b) == size && len(p.free[i]) < poolKeeps[i] {
			p.free[i] = append(p.free[i], b[:0])
			return
		}
	}
}

// append is the builtin for buffers of the pool.
func (p *bufferPool) append(b, more []byte) []byte {
	if n := len(b) + len(more); n > cap(b) {
		if n > bufferSize { // grow as append does, not byte by byte
			n = max(n, 2*cap(b))
		}
		grown := append(p.get(n), b...)
		p.put(b)
		b = grown
	}
	return append(b, more...)
}

// maxKeptOutput bounds a buffer that is kept for the next write. It has room for a full read buffer with what TLS adds.
const maxKeptOutput = 2 * bufferSize

// keptOutput returns b emptied, or nil if a large write has made it grow.
func keptOutput(b []byte) []byte {
	if cap(b) > maxKeptOutput {
		return nil
	}
	return b[:0]
}

// outgoing is a connection's write queue: buf[sent:] is still to be sent.
type outgoing struct {
	buf  []byte
	sent int
}

// getOutgoing returns an empty queue with room for n bytes.
func (p *bufferPool) getOutgoing(n int) *outgoing {
	k := len(p.outgoing)
	if k == 0 {
		return &outgoing{buf: p.get(n)}
	}
	o := p.outgoing[k-1]
	p.outgoing, o.buf = p.outgoing[:k-1], p.get(n)
	return o
}

func (p *bufferPool) putOutgoing(o *outgoing) {
	p.put(o.buf)
	if *o = (outgoing{}); len(p.outgoing) < poolKeeps[0] {
		p.outgoing = append(p.outgoing, o)
	}
}

package twins

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
)

// A relay stands between Fencepost and one server, and hands on the server's bytes in pieces.
type relay struct {
	listener net.Listener
	server   string
	pacer    *pacer
	seed     atomic.Uint64 // chooses the cuts; with 0 there are none
	running  sync.WaitGroup
}

// maxCutsPerRead keeps an answer with thousands of rows cheap.
const maxCutsPerRead = 4

func startRelay(server string, p *pacer) (*relay, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	r := &relay{listener: listener, server: server, pacer: p}
	r.running.Go(func() {
		for {
			fencepost, err := listener.Accept()
			if err != nil {
				return
			}
			r.running.Go(func() { r.carry(fencepost) })
		}
	})
	return r, nil
}

// stop returns when all connections have ended, so Fencepost or the server must be gone.
func (r *relay) stop() {
	r.listener.Close()
	r.running.Wait()
}

// carry serves one connection until the server closes it.
func (r *relay) carry(fencepost net.Conn) {
	defer fencepost.Close()
	server, err := net.Dial("tcp", r.server)
	if err != nil {
		return
	}
	defer server.Close()
	r.running.Go(func() {
		io.Copy(server, fencepost)         //nolint:errcheck // The server learns of any end in the next line.
		server.(*net.TCPConn).CloseWrite() //nolint:errcheck // A server that is gone need not learn of it.
	})
	var stream answerStream
	buffer := make([]byte, 64*kiB)
	for {
		n, err := server.Read(buffer)
		if err != nil {
			return
		}
		cuts := stream.cuts(buffer[:n], r.seed.Load())
		if r.pacer.write(fencepost, buffer[:n], thinned(cuts)) != nil {
			return
		}
	}
}

// thinned keeps up to maxCutsPerRead of the cuts, at even distances.
func thinned(cuts []int) (kept []int) {
	for i := 0; i < len(cuts); i += 1 + (len(cuts)-1)/maxCutsPerRead {
		kept = append(kept, cuts[i])
	}
	return kept
}

// answerStream follows the messages of a server. Positions count from the first byte of the next read.
type answerStream struct {
	next    int    // where the next message begins; negative if a part of its header has been read
	header  []byte // that part
	planned []int  // cuts in the present message that no read has reached
}

// cuts returns where to cut the bytes of a read, in ascending order. The cuts of a message depend only on the seed and on its header,
// so a script has nearly the same ones when it runs again, and when it is shortened.
func (s *answerStream) cuts(read []byte, seed uint64) (cuts []int) {
	for s.next < len(read) {
		s.header = append(s.header, read[s.next+len(s.header):min(s.next+headerBytes, len(read))]...)
		if len(s.header) < headerBytes {
			break
		}
		length := 1 + int(binary.BigEndian.Uint32(s.header[1:]))
		random := rand.New(rand.NewPCG(seed, uint64(length)<<8|uint64(s.header[0])))
		for at := 0; seed != 0 && at < length && random.IntN(3) == 0; at++ {
			at += cutIn(length-at, random.IntN)
			s.planned = append(s.planned, s.next+at)
		}
		s.next += length
		s.header = s.header[:0]
	}
	var later []int
	for _, at := range s.planned {
		if at >= len(read) {
			later = append(later, at-len(read))
		} else if at > 0 {
			cuts = append(cuts, at)
		}
	}
	s.planned = later
	s.next -= len(read)
	return cuts
}

package eventloop

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"math/big"
	"net"
	"sync"
	"testing"
	"time"
)

// serverTLS is a configuration with a certificate of its own, made once.
var serverTLS = sync.OnceValue(func() *tls.Config {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	about := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "server"}, DNSNames: []string{"server"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Now().AddDate(100, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, about, about, &key.PublicKey, key)
	if err != nil {
		panic(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		panic(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}},
		SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true}
})

var clientTLS = &tls.Config{InsecureSkipVerify: true}

// tlsOver makes pairs that speak TLS; near is as somebody leaves it who has dialled and logged in.
func tlsOver(pair func(testing.TB) (a, b net.Conn)) func(testing.TB) (a, b net.Conn) {
	return func(t testing.TB) (net.Conn, net.Conn) {
		a, b := pair(t)
		near, far := tls.Server(Carrier(a), serverTLS()), tls.Client(b, clientTLS)
		done := make(chan error, 1)
		go func() { done <- near.Handshake() }()
		if err := far.Handshake(); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		return near, far
	}
}

// What crypto/tls keeps its buffers in is where we look for it: else each idle TLS connection keeps what it once read into.
func TestCryptoTLSInside(t *testing.T) {
	if rawInputAt == 0 || handAt == 0 {
		t.Error("crypto/tls has changed inside: see inner.go")
	}
}

// dribble writes a few bytes at a time.
type dribble struct {
	net.Conn
	most int
}

func (d dribble) Write(b []byte) (int, error) {
	for i := 0; i < len(b); i += d.most {
		if _, err := d.Conn.Write(b[i:min(i+d.most, len(b))]); err != nil {
			return i, err
		}
	}
	return len(b), nil
}

// A client asks for TLS and speaks it from then on, whatever pieces its records come in, on this loop and on the next; what it sends
// right behind its handshake is not lost.
func TestStartTLS(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		kinds(t, func(t *testing.T, kind Kind) {
			g := newGroup(t, Options{Kind: kind, Loops: 2})
			near, far := tcpPair(t)
			s, err := g.Socket(near)
			if err != nil {
				t.Fatal(err)
			}
			k := newCollector(50_000)
			moved := make(chan *Conn, 1)
			hand := func(c *Conn) { // as a session is handed to its loop
				if own := c.TLS().Own; c.TLS().Version != version || own == nil {
					t.Errorf("agreed on %x, with %v", c.TLS().Version, own)
				}
				s, err := c.Detach()
				if err != nil {
					t.Error(err)
				}
				g.Loop(1).Post(func() {
					c, _ := g.Loop(1).Adopt(s, k, nil)
					moved <- c
				})
			}
			greeter := &hooks{data: func(c *Conn, b []byte) {
				c.StartTLS(serverTLS(), b, func(err error) {
					if err != nil {
						t.Error(err)
					}
					hand(c)
				})
			}}
			on(g.Loop(0), func() { _, err = g.Loop(0).Adopt(s, greeter, nil) })
			if err != nil {
				t.Fatal(err)
			}
			client := tls.Client(dribble{far, 7}, &tls.Config{InsecureSkipVerify: true, MinVersion: version, MaxVersion: version})
			sent := pattern(50_000)
			go client.Write(sent)
			c := get(t, moved)
			if !bytes.Equal(get(t, k.full), sent) {
				t.Fatal("the bytes arrived changed")
			}
			on(g.Loop(1), func() { c.Write(sent); c.CloseFlushed(time.Minute) })
			if got, err := io.ReadAll(client); err != nil || !bytes.Equal(got, sent) {
				t.Fatalf("%d bytes came back, %v", len(got), err)
			}
		})
	}
}

// A handshake that stops half-way ends with its connection, one that fails says why, and neither keeps another waiting.
func TestHandshakesThatEndEarly(t *testing.T) {
	kinds(t, func(t *testing.T, kind Kind) {
		g := newGroup(t, Options{Kind: kind})
		ended := make(chan error, 100)
		begin := func() (*Conn, net.Conn) {
			near, far := tcpPair(t)
			s, err := g.Socket(near)
			if err != nil {
				t.Fatal(err)
			}
			var c *Conn
			on(g.Loop(0), func() {
				c, _ = g.Loop(0).Adopt(s, &hooks{}, nil)
				c.StartTLS(serverTLS(), nil, func(err error) { ended <- err })
			})
			return c, far
		}
		hello := []byte{22, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3}
		var silent []net.Conn
		for i := range 50 {
			_, far := begin()
			far.Write(hello[:i%len(hello)])
			silent = append(silent, far)
		}
		c, far := begin()
		if err := tls.Client(far, clientTLS).Handshake(); err != nil {
			t.Fatal(err)
		}
		if err := get(t, ended); err != nil || c.TLS() == nil {
			t.Fatalf("a good one beside 50 that are silent: %v", err)
		}
		for _, far := range silent {
			far.Close()
			if get(t, ended) == nil {
				t.Fatal("a handshake that was cut succeeded")
			}
		}
		_, far = begin()
		far.Write([]byte("Q\x00\x00\x00\x09x = 1\x00"))
		if err := get(t, ended); err == nil {
			t.Fatal("a query passed for a handshake")
		}
		c, _ = begin()
		on(g.Loop(0), c.Close)
	})
}

// A client of TLS 1.3 may write much before the server has ended its handshake: the rest waits in the socket.
func TestBytesBehindASlowHandshake(t *testing.T) {
	kinds(t, func(t *testing.T, kind Kind) {
		g := newGroup(t, Options{Kind: kind})
		near, far := tcpPair(t)
		s, err := g.Socket(near)
		if err != nil {
			t.Fatal(err)
		}
		sent, cfg := pattern(2*maxAhead), serverTLS().Clone()
		cfg.VerifyConnection = func(tls.ConnectionState) error { <-time.After(200 * time.Millisecond); return nil }
		k := newCollector(len(sent))
		on(g.Loop(0), func() {
			c, _ := g.Loop(0).Adopt(s, k, nil)
			c.StartTLS(cfg, nil, func(error) {})
		})
		go tls.Client(far, clientTLS).Write(sent)
		if !bytes.Equal(get(t, k.full), sent) {
			t.Error("the bytes arrived changed")
		}
	})
}

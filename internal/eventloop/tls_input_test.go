package eventloop

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/try"
	"fencepost/test/kit/memconn"
)

// shake begins a handshake on a new connection in memory. It returns the client's end, and the outcome.
func shake(g *Group, h Handler) (net.Conn, <-chan error) {
	near, far := memconn.Pipe(16 << 10)
	s, ended := try.Get(g.Socket(near)), make(chan error, 1)
	on(g.Loop(0), func() {
		c := try.Get(g.Loop(0).Adopt(s, h, nil))
		c.StartTLS(serverTLS(), nil, func(err error) {
			if ended <- err; err != nil {
				c.Close()
			}
		})
	})
	return far, ended
}

// records cuts a handshake message into records of at most size bytes.
func records(message []byte, size int) (all []byte) {
	for part := range slices.Chunk(message, size) {
		all = append(append(all, 22, 3, 1, byte(len(part)>>8), byte(len(part))), part...)
	}
	return all
}

// helloEdit is a client's connection that changes its first write, the record with the ClientHello.
type helloEdit struct {
	net.Conn
	edit func(message []byte) (records []byte)
}

func (h *helloEdit) Write(b []byte) (int, error) {
	out := b
	if h.edit != nil {
		out, h.edit = h.edit(slices.Clone(b[5:])), nil
	}
	_, err := h.Conn.Write(out)
	return len(b), err
}

// A ClientHello in records of one byte is served. One that announces early data is refused: such data can be replayed.
func TestOddHellos(t *testing.T) {
	g := newGroup(t, Options{Kind: Portable})
	for want, edit := range map[string]func([]byte) []byte{
		"": func(m []byte) []byte { return records(m, 1) },
		"early data": func(m []byte) []byte { // in the place of another empty extension, extended_master_secret
			return records(bytes.Replace(m, []byte{0, 23, 0, 0}, []byte{0, 42, 0, 0}, 1), maxRecord)
		},
	} {
		far, ended := shake(g, &hooks{})
		go tls.Client(&helloEdit{far, edit}, clientTLS).Handshake()
		if err := get(t, ended); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		far.Close()
	}
}

// FuzzClientHello: any bytes, in any records and writes, end the handshake with an error, and reach no handler.
func FuzzClientHello(f *testing.F) {
	g := newGroup(f, Options{Kind: Portable})
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		far, _ := shake(g, &hooks{})
		try.To(tls.Client(&helloEdit{far, func(m []byte) []byte {
			f.Add(m, uint8(1), uint8(200))
			f.Add(records(m, 100), uint8(0), uint8(0))
			return records(m, maxRecord)
		}}, &tls.Config{InsecureSkipVerify: true, MaxVersion: version, ServerName: "server", CurvePreferences: []tls.CurveID{tls.X25519}}).Handshake())
		far.Close()
	}
	f.Fuzz(func(t *testing.T, hello []byte, record, write uint8) {
		far, ended := shake(g, &hooks{data: func(*Conn, []byte) { t.Error("data without a handshake") }})
		if record > 0 {
			hello = records(hello, int(record))
		}
		go io.Copy(io.Discard, far)
		dribble{far, int(write) + 1}.Write(hello)
		far.Close()
		if get(t, ended) == nil {
			t.Error("the handshake succeeded")
		}
	})
}

// A client that asks for new keys again and again without reading the answers is disconnected. crypto/tls sends no such request, so
// the test seals its own records (RFC 8446, 5.2 and 7.1 to 7.3).
func TestUnreadKeyUpdates(t *testing.T) {
	k, keys := newCollector(0), &strings.Builder{}
	far, _ := shake(newGroup(t, Options{Kind: Portable}), k)
	defer far.Close()
	client := tls.Client(far, &tls.Config{InsecureSkipVerify: true, KeyLogWriter: keys})
	try.To(client.Handshake())
	if client.ConnectionState().CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
		t.Skip("this processor has no AES, and the standard library exports no ChaCha20")
	}
	secret := try.Get(hex.DecodeString(regexp.MustCompile(`CLIENT_TRAFFIC_SECRET_0 \w+ (\w+)`).FindStringSubmatch(keys.String())[1]))
	expand := func(label string, n int) []byte {
		return try.Get(hkdf.Expand(sha256.New, secret, string([]byte{0, byte(n), byte(6 + len(label))})+"tls13 "+label+"\x00", n))
	}
	var flood []byte
	for range 20000 {
		aead, nonce := try.Get(cipher.NewGCM(try.Get(aes.NewCipher(expand("key", 16))))), expand("iv", 12)
		for _, inner := range [][]byte{{'x', 23}, {24, 0, 0, 1, 1, 22}} { // crypto/tls wants data between the requests
			header := binary.BigEndian.AppendUint16([]byte{23, 3, 3}, uint16(len(inner)+aead.Overhead()))
			flood = append(append(flood, header...), aead.Seal(nil, nonce, inner, header)...)
			nonce[11] ^= 1
		}
		secret = expand("traffic upd", 32)
	}
	go far.Write(flood)
	if err := get(t, k.end); !errors.Is(err, errUnread) {
		t.Error(err)
	}
}

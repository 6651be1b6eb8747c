package eventloop

import (
	"bytes"
	"crypto/tls"
	"reflect"
	"unsafe"
)

// A tls.Conn keeps the buffers that it reads records and handshake messages into for its life: up to 34 KiB for a client that has
// sent one long statement. They are private to it, so they are found by name, and only where they are what they were when this was
// written; elsewhere everything works as well, with more memory (TestCryptoTLSInside fails then). What is done with them keeps to what
// crypto/tls itself relies on: a bytes.Buffer with the same unread bytes is the same buffer. See docs/dev/decisions on TLS.

var (
	rawInputAt = fieldOf("rawInput")
	handAt     = fieldOf("hand")
)

// fieldOf is where a tls.Conn has a buffer, 0 if it has none of that name.
func fieldOf(name string) uintptr {
	f, ok := reflect.TypeFor[tls.Conn]().FieldByName(name)
	if !ok || f.Type != reflect.TypeFor[bytes.Buffer]() {
		return 0
	}
	return f.Offset
}

func bufferAt(tc *tls.Conn, offset uintptr) *bytes.Buffer {
	if offset == 0 {
		return nil
	}
	return (*bytes.Buffer)(unsafe.Add(unsafe.Pointer(tc), offset))
}

// rawInput is what came from the socket and was not decrypted yet; nil if it cannot be had.
func rawInput(tc *tls.Conn) *bytes.Buffer { return bufferAt(tc, rawInputAt) }

// lend has tc read into shared until takeBack. What it kept the part of a record in goes to pool, which may be nil.
func lend(tc *tls.Conn, shared []byte, pool *bufferPool) {
	b := rawInput(tc)
	if b == nil {
		return
	}
	kept := b.Bytes()
	*b = *bytes.NewBuffer(append(shared[:0], kept...))
	if pool != nil {
		pool.put(kept)
	}
}

// takeBack leaves tc with the part of a record that is there, in a buffer of pool, or without one. tc must have read until it was told
// that nothing is left: then what it decrypted has been taken.
func takeBack(tc *tls.Conn, pool *bufferPool) {
	b := rawInput(tc)
	switch {
	case b == nil:
	case b.Len() == 0:
		*b = bytes.Buffer{}
	default:
		*b = *bytes.NewBuffer(append(pool.get(b.Len()), b.Bytes()...))
	}
}

// forgetHandshake frees what the handshake's messages were read into.
func forgetHandshake(tc *tls.Conn) {
	if b := bufferAt(tc, handAt); b != nil && b.Len() == 0 {
		*b = bytes.Buffer{}
	}
}

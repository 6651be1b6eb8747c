package auth

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/xdg-go/scram"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// Login stands between a driver and the server that it logs in to, and answers the server's requests for a password: the
// driver reads a login without one. Drivers know passwords alone, and derive keys from them for each connection.
//
// Where there is nothing to answer with, Read fails with pgerr.NoServerPassword or pgerr.OtherVerifier before anything is
// sent: a wrong answer would count as a failed login there. A request for a method that Fencepost lacks fails with
// pgerr.UnsupportedServerMethod.
//
// Where answers is a *tls.Conn SCRAM is bound to it. Where it has a method RequiresBinding every other way to log in fails with
// pgerr.ServerUnbound, also that of a server which asks for nothing.
func (c *Credentials) Login(server io.Reader, answers io.Writer) io.Reader {
	return new(ServerLoginAttempt).Login(c, server, answers)
}

// maxRequest bounds the messages of a login that are seen whole, in bytes.
const maxRequest = 1 << 16

type login struct {
	attempt     *ServerLoginAttempt
	credentials *Credentials
	server      io.Reader
	answers     io.Writer
	rest        []byte // of a message, for the driver
	mustBind    bool   // until the server has signed a bound exchange
	over        bool   // the driver reads the server itself: there is nothing left to answer
}

// Read implements io.Reader.
func (l *login) Read(b []byte) (int, error) {
	for len(l.rest) == 0 {
		if l.attempt.failed != nil { // a driver that reads again must not get past the checks
			return 0, l.attempt.failed
		}
		if l.over {
			return l.server.Read(b)
		}
		if err := l.next(); err != nil {
			l.attempt.failed = err
			return 0, err
		}
	}
	n := copy(b, l.rest)
	l.rest = l.rest[n:]
	return n, nil
}

// next reads one message: it is answered here, or is the driver's. Nothing behind it is read.
func (l *login) next() error {
	m, err := l.message()
	if err != nil {
		return err
	}
	request, data, ok := authRequest(m)
	if method := unsupportedMethod(request, data); ok && method != "" {
		return pgerr.UnsupportedServerMethod(l.credentials.user, method)
	}
	// Behind a message that was not seen whole the driver would read the server itself.
	if l.mustBind && request != wire.AuthSASL && m[0] != wire.MsgErrorResponse && (l.over || !aside(m[0])) {
		return pgerr.ServerUnbound()
	}
	if ok {
		switch request {
		case wire.AuthOk:
			l.attempt.recordAccepted()
		case wire.AuthCleartext:
			password, ok := l.credentials.own().Plaintext()
			if !ok {
				return l.attempt.recordUnansweredPrompt(pgerr.NoServerPassword(l.credentials.user))
			}
			return l.prove(request, []byte(password), append([]byte(password), 0))
		case wire.AuthMD5:
			digits, err := l.credentials.answerMD5(data)
			if err != nil {
				return err
			}
			return l.prove(request, l.credentials.own().md5[:], append([]byte(digits), 0))
		case wire.AuthSASL:
			return l.scram(data)
		}
	}
	l.rest = m
	switch {
	case len(m) == 0:
		l.over = true
	case !aside(m[0]):
		l.over = true // let in, refused, or a message that is out of place
	}
	return nil
}

// aside reports whether a login goes on after a message of this type.
func aside(kind byte) bool {
	return kind == wire.MsgNegotiateProtocolVersion || kind == wire.MsgNoticeResponse
}

// message reads a whole message. What is none, or too long for a login, comes back as far as it was read, and is the driver's.
func (l *login) message() ([]byte, error) {
	m := make([]byte, wire.HeaderSize, 64)
	n, err := io.ReadFull(l.server, m)
	if err != nil && n == 0 {
		return nil, err
	}
	m = m[:n]
	if n < wire.HeaderSize {
		l.over = true
		return m, nil
	}
	size := int64(binary.BigEndian.Uint32(m[1:])) - 4
	if size < 0 || size > maxRequest {
		l.over = true
		return m, nil
	}
	m = slices.Grow(m, int(size))[:n+int(size)]
	read, err := io.ReadFull(l.server, m[n:])
	if err != nil {
		l.over = true
	}
	return m[:n+read], nil
}

// authRequest takes a whole Authentication message apart.
func authRequest(m []byte) (request uint32, data []byte, ok bool) {
	if len(m) < wire.HeaderSize+4 || m[0] != wire.MsgAuthentication || int(binary.BigEndian.Uint32(m[1:])) != len(m)-1 {
		return 0, nil, false
	}
	return binary.BigEndian.Uint32(m[wire.HeaderSize:]), m[wire.HeaderSize+4:], true
}

// prove sends the answer that shows the knowledge of a secret, unless the attempt withholds that secret.
func (l *login) prove(method uint32, secret, body []byte) error {
	if err := l.attempt.checkBeforeSending(method, secret); err != nil {
		return err
	}
	return l.answer(body)
}

func (l *login) answer(body []byte) error {
	m := binary.BigEndian.AppendUint32([]byte{wire.MsgPasswordResponse}, uint32(len(body)+4))
	_, err := l.answers.Write(append(m, body...))
	return err
}

// scram is the whole exchange, the client's side of RFC 5802. It ends when the server has shown that it knows the user's
// verifier, or with the server's own error, which is the driver's to read.
func (l *login) scram(mechanisms []byte) error {
	offered := strings.Split(string(mechanisms), "\x00")
	bound := bindingFor(l.answers, slices.Contains(offered, mechanismPlus))
	if l.mustBind && bound.hash == nil {
		return pgerr.ServerUnbound()
	}
	if !slices.Contains(offered, bound.mechanism) {
		return pgerr.UnsupportedServerMethod(l.credentials.user, mechanismPlus+" on a connection without channel binding")
	}
	if !l.credentials.anySCRAM() {
		return pgerr.NoServerPassword(l.credentials.user)
	}
	first := "n=,r=" + rand.Text()
	initial := binary.BigEndian.AppendUint32([]byte(bound.mechanism+"\x00"), uint32(len(bound.header+first)))
	if err := l.answer(append(initial, bound.header+first...)); err != nil {
		return err
	}
	challenge, err := l.expect(wire.AuthSASLContinue)
	if err != nil || challenge == nil {
		return err
	}
	nonce, factors, err := parseChallenge(string(challenge), first[len("n=,r="):])
	if err != nil {
		return err
	}
	keys, err := l.credentials.keysFor(factors, l.attempt.Address)
	if err != nil {
		return err
	}
	final := bound.proof() + ",r=" + nonce
	exchange := first + "," + string(challenge) + "," + final
	proof := base64.StdEncoding.EncodeToString(keys.proof(keys.client, exchange))
	if err := l.prove(wire.AuthSASL, keys.client, []byte(final+",p="+proof)); err != nil {
		return err
	}
	signature, err := l.expect(wire.AuthSASLFinal)
	if err != nil {
		return err
	}
	if signature == nil {
		l.credentials.refused(keys, l.attempt.Address)
		return nil
	}
	want := "v=" + base64.StdEncoding.EncodeToString(hmacSHA256(keys.server, exchange))
	if subtle.ConstantTimeCompare(signature, []byte(want)) != 1 {
		return errors.New("the server does not know the user's SCRAM verifier: it may be impersonating the real server")
	}
	l.mustBind = false
	return nil
}

// expect reads the next request of an exchange. nil without an error: the server refuses, and the driver will read why.
func (l *login) expect(request uint32) ([]byte, error) {
	m, err := l.message()
	if err != nil {
		return nil, err
	}
	if got, data, ok := authRequest(m); ok && got == request {
		return data, nil
	}
	if len(m) == 0 || m[0] != wire.MsgErrorResponse {
		return nil, errGarbled
	}
	l.rest, l.over = m, true
	return nil, nil
}

// parseChallenge reads the server's first SCRAM message: r=<our nonce and its own>,s=<salt>,i=<iterations>.
func parseChallenge(s, ours string) (nonce string, f scram.KeyFactors, err error) {
	nonce, rest, _ := strings.Cut(s, ",")
	salt, iterations, _ := strings.Cut(rest, ",")
	iterations, _, _ = strings.Cut(iterations, ",") // extensions may follow
	nonce, ok1 := strings.CutPrefix(nonce, "r="+ours)
	salt, ok2 := strings.CutPrefix(salt, "s=")
	iterations, ok3 := strings.CutPrefix(iterations, "i=")
	decoded, err := base64.StdEncoding.DecodeString(salt)
	n, err2 := strconv.ParseUint(iterations, 10, 31)
	if !ok1 || !ok2 || !ok3 || err != nil || err2 != nil || nonce == "" || len(decoded) == 0 || n == 0 {
		return "", f, errGarbled
	}
	return ours + nonce, scram.KeyFactors{Salt: string(decoded), Iters: int(n)}, nil
}

package auth

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"

	"github.com/xdg-go/scram"
)

// initialResponse splits a SASLInitialResponse (protocol-message-formats): the
// mechanism's name, the length of the data as int32, the data. Length -1 means
// that there is no data. The claimed length is compared with what is there,
// never trusted.
func initialResponse(body []byte) (name, data []byte, hasData, ok bool) {
	i := bytes.IndexByte(body, 0)
	if i < 0 || len(body)-i-1 < 4 {
		return nil, nil, false, false
	}
	name, data = body[:i], body[i+1+4:]
	switch claimed := int32(binary.BigEndian.Uint32(body[i+1:])); {
	case claimed == -1:
		return name, nil, false, len(data) == 0
	case claimed < 0 || int64(claimed) != int64(len(data)):
		return nil, nil, false, false
	}
	return name, data, true, true
}

func (e *Exchange) stepSASLInitial(dst, body []byte) ([]byte, *pgerr.Error) {
	name, data, hasData, ok := initialResponse(body)
	if !ok {
		return dst, pgerr.ProtocolViolation("malformed SASLInitialResponse message")
	}
	plus := string(name) == mechanismPlus && e.bound != nil
	if string(name) != mechanism && !plus {
		return dst, pgerr.ProtocolViolation("client selected an invalid SASL authentication mechanism")
	}
	if e.bound != nil && hasData && plus != bytes.HasPrefix(data, []byte("p=")) {
		return dst, pgerr.ProtocolViolation("the SCRAM message and the selected mechanism disagree about channel binding")
	}
	if e.required = plus; !hasData {
		// The mechanism allows it: the server asks with an empty challenge.
		e.state = saslData
		return wire.AppendSASLContinue(dst, nil), nil
	}
	return e.stepSCRAMFirst(dst, data)
}

func (e *Exchange) stepSCRAMFirst(dst, data []byte) ([]byte, *pgerr.Error) {
	e.secret.Derive(SCRAM) // nothing to do where the caller made it Ready
	server := e.secret.verifier.Load().server
	if old := e.secret.old; old != nil { // one challenge, whose answer may fit either
		nonce := func(s string) scram.NonceGeneratorFcn { return func() string { return s } }(rand.Text())
		server = newVerifier(e.secret.verifier.Load().creds).server.WithNonceGenerator(nonce)
		e.old = e.conversation(newVerifier(old.verifier.Load().creds).server.WithNonceGenerator(nonce))
	}
	e.scram = e.conversation(server)
	challenge, _, fault := converse(e.scram, e.bound, data)
	if fault != nil {
		return dst, fault
	}
	if e.old != nil {
		_, _, _ = converse(e.old, e.bound, data) // as the first: they differ in nothing that was said yet
	}
	if e.scram.AuthzID() != "" {
		return dst, pgerr.AuthorizationIdentity()
	}
	if e.secret.kind == kindSCRAM {
		_, bare, _ := bytes.Cut(data, []byte(",,")) // behind the flag and no authorization identity: one was refused above
		e.said = string(bare) + "," + challenge
	}
	e.state = saslFinal
	return wire.AppendSASLContinue(dst, []byte(challenge)), nil
}

// conversation begins one that holds the client to what it chose. A client that thinks we offer no channel binding, and has heard that from
// somebody in between, is refused.
func (e *Exchange) conversation(s *scram.Server) *scram.ServerConversation {
	binding := scram.ChannelBinding{Type: scram.ChannelBindingTLSServerEndpoint, Data: e.bound}
	switch {
	case e.bound == nil:
		return s.NewConversation()
	case e.required:
		return s.NewConversationWithChannelBindingRequired(binding)
	}
	return s.NewConversationWithChannelBinding(binding)
}

func (e *Exchange) stepSCRAMFinal(dst, data []byte) ([]byte, *pgerr.Error) {
	signature, refused, fault := converse(e.scram, e.bound, data)
	if refused && e.old != nil {
		e.secret, e.scram = e.secret.old, e.old
		signature, refused, fault = converse(e.scram, e.bound, data)
	}
	if fault != nil {
		return dst, fault
	}
	if refused || !e.scram.Valid() || e.secret.mock {
		return dst, e.refused()
	}
	keys := &Keys{secret: e.secret}
	if e.said != "" {
		keys = e.secret.verifier.Load().keysOf(e.said, data)
	}
	e.succeed(keys)
	return wire.AppendSASLFinal(dst, []byte(signature)), nil
}

// converse hands one SCRAM message to the library. refused is the wrong
// proof, the one outcome that depends on the secret; all else the library
// finds fault with is a malformed message.
func converse(c *scram.ServerConversation, bound, data []byte) (answer string, refused bool, fault *pgerr.Error) {
	if bytes.IndexByte(data, 0) >= 0 {
		return "", false, pgerr.ProtocolViolation("malformed SCRAM message")
	}
	answer, err := c.Step(string(data))
	switch {
	case err == nil:
		return answer, false, nil
	case answer == scram.ErrInvalidProof:
		return "", true, nil
	case answer == scram.ErrServerDoesSupportChannelBinding:
		return "", false, pgerr.ChannelBindingStripped()
	case answer == scram.ErrChannelBindingsDontMatch && bound != nil:
		return "", false, pgerr.ChannelBindingFailed()
	case answer == scram.ErrChannelBindingNotSupported:
		return "", false, pgerr.ProtocolViolation("client requires SCRAM channel binding, but it is not supported")
	}
	return "", false, pgerr.ProtocolViolation("malformed SCRAM message")
}

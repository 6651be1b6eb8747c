package auth

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"

	"github.com/xdg-go/scram"
)

// Keys are what a SCRAM client needs instead of the password (RFC 5802 section 3). They hold for one salt and iteration
// count: for servers that store the same verifier, as a primary and its standbys do.
type Keys struct {
	factors                scram.KeyFactors
	client, stored, server []byte
	// secret is the password itself, or its md5 hash, where that is what was proved; then there is nothing else.
	secret *Secret
}

// deriveKeys is a PBKDF2: milliseconds.
func deriveKeys(password string, f scram.KeyFactors) (*Keys, error) {
	salted, err := saltedPassword(password, f)
	if err != nil {
		return nil, err
	}
	client := hmacSHA256(salted, "Client Key")
	stored := sha256.Sum256(client)
	return &Keys{factors: f, client: client, stored: stored[:], server: hmacSHA256(salted, "Server Key")}, nil
}

// proof is the ClientProof for an exchange, and back: from a proof it makes the ClientKey.
func (k *Keys) proof(of []byte, exchange string) []byte {
	signature := hmacSHA256(k.stored, exchange)
	for i := range signature {
		signature[i] ^= of[i]
	}
	return signature
}

// keysOf wins the client's keys from a proof that was accepted. said is the exchange before the client's last message.
func (v *verifier) keysOf(said string, final []byte) *Keys {
	i := bytes.LastIndex(final, []byte(",p="))
	if i < 0 {
		return nil
	}
	proof, err := base64.StdEncoding.DecodeString(string(final[i+len(",p="):]))
	if err != nil || len(proof) != sha256.Size {
		return nil
	}
	k := &Keys{factors: v.creds.KeyFactors, stored: v.creds.StoredKey, server: v.creds.ServerKey}
	k.client = k.proof(proof, said+","+string(final[:i]))
	return k
}

// Format prints a placeholder for every verb.
func (k Keys) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(redacted)) }

package auth

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

func TestUnsupportedMethodIsNamed(t *testing.T) {
	request := func(code byte) []byte { return []byte{wire.MsgAuthentication, 0, 0, 0, 8, 0, 0, 0, code} }
	offers := func(mechanisms ...string) []byte { return wire.AppendSASL(nil, mechanisms) }
	for want, said := range map[string][]byte{
		"Kerberos V5":                    request(2),
		"GSSAPI":                         request(7),
		"SSPI":                           request(9),
		"authentication request 99":      request(99),
		"OAUTHBEARER":                    offers("OAUTHBEARER"),
		`"SCRAM-SHA-512 or PLAIN"`:       offers("SCRAM-SHA-512", "PLAIN"),
		`mechanism ""`:                   offers(),
		`"\n\xff`:                        offers("\n\xff" + strings.Repeat("x", 5000)),
		"SCRAM-SHA-256-PLUS on a connec": offers(mechanismPlus),
	} {
		var answers bytes.Buffer
		_, err := io.ReadAll(NewCredentials("u", "p").Login(bytes.NewReader(said), &answers))
		e, ok := errors.AsType[*pgerr.Error](err)
		if !ok || e.Code != pgerr.InvalidAuthorization || !strings.Contains(e.Message, want) || len(e.Message) > 300 {
			t.Errorf("%s: %v", want, err)
		}
		if answers.Len() > 0 {
			t.Errorf("%s: the server was sent %q", want, answers.Bytes())
		}
	}
}

func TestSCRAMIsChosenAmongUnsupportedMechanisms(t *testing.T) {
	var answers bytes.Buffer
	said := wire.AppendSASL(nil, []string{"OAUTHBEARER", mechanism})
	_, err := io.ReadAll(NewCredentials("u", "p").Login(bytes.NewReader(said), &answers))
	if !bytes.Contains(answers.Bytes(), []byte(mechanism)) {
		t.Errorf("the server was sent %q: %v", answers.Bytes(), err)
	}
}

package sideconn

import (
	"bytes"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/auth"
	"fencepost/internal/tlsconf"
)

// The test does what pgconn does after a failed read, in the order in which its Terminate wins the race against its close.
func TestLoginWithoutAPasswordLeavesSilently(t *testing.T) {
	question, _ := (&pgproto3.AuthenticationCleartextPassword{}).Encode(nil)
	var sent bytes.Buffer
	wasTried := false
	login := LoginConfig{Address: "127.0.0.1:1", User: "u", CredentialSource: auth.NewCredentials("u", "")}
	err := login.TryPasswordsAndTLSModes(t.Context(), func(cfg *pgconn.Config, _ tlsconf.Mode) error {
		wasTried = true
		driver := cfg.BuildFrontend(bytes.NewReader(question), &sent)
		_, err := driver.Receive()
		driver.Send(&pgproto3.Terminate{})
		return errors.Join(err, driver.Flush())
	})
	if !wasTried || err == nil || sent.Len() > 0 {
		t.Errorf("tried: %v, error: %v, sent in place of a password: %q", wasTried, err, sent.Bytes())
	}
}

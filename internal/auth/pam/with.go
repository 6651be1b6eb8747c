//go:build pam

package pam

import (
	"errors"
	"fmt"
	"net/netip"
	"runtime"

	libpam "github.com/msteinert/pam/v2"
)

// Built reports whether this program has PAM.
const Built = true

func ask(service, user, password string, from netip.Addr) (err error) {
	runtime.LockOSThread() // modules may keep state in their thread
	defer runtime.UnlockOSThread()
	t, err := libpam.StartFunc(service, user, func(style libpam.Style, text string) (string, error) {
		switch style {
		case libpam.PromptEchoOff:
			return password, nil
		case libpam.ErrorMsg, libpam.TextInfo:
			return "", nil
		}
		return "", fmt.Errorf("a client cannot answer %q", text)
	})
	if err != nil {
		return fmt.Errorf("start PAM service %s: %w", service, err)
	}
	defer func() { err = errors.Join(err, t.End()) }()
	if from.IsValid() {
		if err := t.SetItem(libpam.Rhost, from.Unmap().String()); err != nil {
			return fmt.Errorf("tell PAM the client's address: %w", err)
		}
	}
	if err := t.Authenticate(libpam.Silent | libpam.DisallowNullAuthtok); err != nil {
		return fmt.Errorf("PAM service %s, auth: %w", service, err)
	}
	if err := t.AcctMgmt(libpam.Silent); err != nil {
		return fmt.Errorf("PAM service %s, account: %w", service, err)
	}
	return nil
}

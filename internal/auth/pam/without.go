//go:build !pam

package pam

import "net/netip"

// Built reports whether this program has PAM.
const Built = false

func ask(_, _, _ string, _ netip.Addr) error { return ErrNotBuilt }

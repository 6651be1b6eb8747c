package login

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"fencepost/actors/frontend/client"
	"fencepost/internal/wire"
)

// In a startup packet, PostgreSQL accepts any bytes as the application_name, and replaces the bytes that are not ASCII. In a statement, it
// refuses bytes that are invalid in its encoding. Fencepost sets the name with a statement, so it first replaces such bytes as the server
// would (pg_clean_ascii).

// sanitizeApplicationNames makes each application_name among the startup settings valid for use in a statement, in place. reported holds
// the parameters that the pool's servers report.
func sanitizeApplicationNames(settings []wire.Param, reported [][2]string) {
	for i, w := range settings {
		if strings.EqualFold(w.Name, client.ApplicationNameParam) {
			settings[i].Value = sanitizeApplicationName(w.Value, reported)
		}
	}
}

func sanitizeApplicationName(name string, reported [][2]string) string {
	fits, major := utf8.ValidString(name), 0
	for _, p := range reported {
		switch p[0] {
		case "server_encoding": // The other encodings accept any UTF-8, as single-byte characters.
			fits = fits && !strings.HasPrefix(p[1], "EUC_") && p[1] != "MULE_INTERNAL"
		case "server_version": // such as 16.4 or 18beta1
			major, _ = strconv.Atoi(strings.TrimSuffix(p[1], strings.TrimLeft(p[1], "0123456789")))
		}
	}
	if fits {
		return name
	}
	var b strings.Builder
	for _, c := range []byte(name[:min(len(name), wire.MaxName)]) {
		switch {
		case c < utf8.RuneSelf:
			b.WriteByte(c)
		case major >= 16:
			fmt.Fprintf(&b, `\x%02x`, c)
		default:
			b.WriteByte('?')
		}
	}
	return b.String()
}

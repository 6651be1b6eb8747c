package login

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"fencepost/actors/frontend/client"
	"fencepost/internal/wire"
)

// A server takes any bytes as the application_name of a startup packet, and replaces those that are not ASCII. In a statement it refuses
// bytes that are not of its encoding, so there they are replaced beforehand, as that server would (pg_clean_ascii).

// cleanNames does that to the wishes. reported are the parameters of the pool's servers.
func cleanNames(wishes []wire.Param, reported [][2]string) {
	for i, w := range wishes {
		if strings.EqualFold(w.Name, client.ApplicationName) {
			wishes[i].Value = cleanName(w.Value, reported)
		}
	}
}

func cleanName(name string, reported [][2]string) string {
	fits, major := utf8.ValidString(name), 0
	for _, p := range reported {
		switch p[0] {
		case "server_encoding": // the others take any UTF-8, as characters of one byte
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

package wire

import (
	"encoding/binary"
	"hash/crc32"
	"net/netip"
	"strings"
	"testing"
)

// version2 is a header with its two bytes for version, command, family and transport.
func version2(kind string, block ...string) string {
	all := strings.Join(block, "")
	return "\r\n\r\n\x00\r\nQUIT\n" + kind + string(binary.BigEndian.AppendUint16(nil, uint16(len(all)))) + all
}

// proxyHeaders are headers with their client, "" for none; and broken ones with a part of their error.
func proxyHeaders() (good, broken map[string]string) {
	const ports = "\x30\x39\x19\x20"
	const four, padding = "\xc0\x00\x02\x01\x0a\x00\x00\x09" + ports, "\x04\x00\x02\x00\x00"
	six := func(addr string) string {
		return string(netip.MustParseAddr(addr).AsSlice()) + string(netip.IPv6Loopback().AsSlice()) + ports
	}
	summed := func(sum string) string { return version2("\x21\x11", four, "\x03\x00\x04", sum, padding) }
	sum := binary.BigEndian.AppendUint32(nil, crc32.Checksum([]byte(summed("\x00\x00\x00\x00")), crc32.MakeTable(crc32.Castagnoli)))
	good = map[string]string{
		"PROXY TCP4 192.0.2.1 10.0.0.9 12345 6432\r\n":               "192.0.2.1:12345",
		"PROXY TCP4 192.0.2.1 10.0.0.9 0 65535\r\n":                  "192.0.2.1:0",
		"PROXY TCP6 2001:DB8::1 ::1 12345 6432\r\n":                  "[2001:db8::1]:12345",
		"PROXY TCP6 ::ffff:192.0.2.1 ::1 12345 6432\r\n":             "192.0.2.1:12345",
		"PROXY UNKNOWN\r\n":                                          "",
		"PROXY UNKNOWN " + strings.Repeat("f", 91) + "\r\n":          "",
		version2("\x21\x11", four):                                   "192.0.2.1:12345",
		version2("\x21\x21", six("2001:db8::1")):                     "[2001:db8::1]:12345",
		version2("\x21\x21", six("::ffff:192.0.2.1")):                "192.0.2.1:12345",
		version2("\x21\x11", four, "\xea\x00\x01x", padding):         "192.0.2.1:12345",
		summed(string(sum)):                                          "192.0.2.1:12345",
		version2("\x20\x00"):                                         "",
		version2("\x20\x11", four, "x"):                              "",
		version2("\x20\xff", strings.Repeat("x", MaxProxyV2Payload)): "",
		version2("\x21\x00", four):                                   "",
		version2("\x21\x31", strings.Repeat("/", 2*108), padding):    "",
	}
	broken = map[string]string{
		"\x00\x00\x00\x08\x04\xd2\x16\x2f": "does not begin",
		"proxy UNKNOWN\r\n":                "does not begin",
		"\r\n\r\n\x00\r\nQUIT!":            "does not begin",
		"PROXY \n":                         "CR LF",
		"PROXY UNKNOWN\n":                  "CR LF",
		"PROXY UNKNOWN " + strings.Repeat("f", 92) + "\r\n": "longer",
		"PROXY UNKNOWNS\r\n":                        "protocol",
		"PROXY UDP4 192.0.2.1 10.0.0.9 1 2\r\n":     "protocol",
		"PROXY TCP4 192.0.2.1 10.0.0.9 1\r\n":       "two ports",
		"PROXY TCP4  192.0.2.1 10.0.0.9 1 2\r\n":    "two ports",
		"PROXY TCP4 ::1 10.0.0.9 1 2\r\n":           "address",
		"PROXY TCP4 192.0.2.01 10.0.0.9 1 2\r\n":    "address",
		"PROXY TCP4 192.0.2.1 db 1 2\r\n":           "address",
		"PROXY TCP6 192.0.2.1 ::1 1 2\r\n":          "address",
		"PROXY TCP6 fe80::1%eth0 ::1 1 2\r\n":       "address",
		"PROXY TCP4 192.0.2.1 10.0.0.9 65536 2\r\n": "port",
		"PROXY TCP4 192.0.2.1 10.0.0.9 +1 2\r\n":    "port",
		"PROXY TCP4 192.0.2.1 10.0.0.9 1 02\r\n":    "port",
		version2("\x11\x11", four):                  "version",
		version2("\x22\x11", four):                  "command",
		version2("\x21\x41", four):                  "family",
		version2("\x21\x12", four):                  "transport",
		version2("\x21\x21", four):                  "too short",
		version2("\x21\x11", four, "\x04\x00"):      "cut off",
		version2("\x21\x11", four, "\x04\x00\x02x"): "cut off",
		version2("\x21\x11", four, "\x03\x00\x01x"): "checksum",
		summed("abcd"):                              "checksum",

		version2("\x21\x11", strings.Repeat("x", MaxProxyV2Payload+1))[:16]: "more than",
	}
	return good, broken
}

func TestProxyHeaders(t *testing.T) {
	t.Parallel()
	good, broken := proxyHeaders()
	for header, addr := range good {
		want, _ := netip.ParseAddrPort(addr)
		if got, n, err := ParseProxyHeader([]byte(header + "\x00\r\n")); got != want || n != len(header) || err != nil {
			t.Errorf("%.80q: %v, %d bytes, %v", header, got, n, err)
		}
		for cut := range len(header) {
			if _, n, err := ParseProxyHeader([]byte(header[:cut])); n != 0 || err != nil {
				t.Errorf("%d bytes of %.80q: %d, %v", cut, header, n, err)
			}
		}
	}
	for header, want := range broken {
		if got, n, err := ParseProxyHeader([]byte(header)); err == nil || !strings.Contains(err.Error(), want) || n != 0 || got.IsValid() {
			t.Errorf("%.80q: %v, %d bytes, %v; want an error with %q", header, got, n, err, want)
		}
	}
}

// A header is bounded, does not depend on what follows it, and is never a packet of PostgreSQL's.
func FuzzProxyHeader(f *testing.F) {
	good, broken := proxyHeaders()
	for _, headers := range []map[string]string{good, broken} {
		for header := range headers {
			f.Add([]byte(header))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		client, n, err := ParseProxyHeader(b)
		if n == 0 {
			if err == nil && len(b) >= proxyV2FixedSize+MaxProxyV2Payload {
				t.Fatal("it waits for more")
			}
			return
		}
		if again, m, err := ParseProxyHeader(b[:n:n]); again != client || m != n || err != nil {
			t.Fatalf("%v of %d bytes; of those alone %v, %d, %v", client, n, again, m, err)
		}
		if _, _, err := ParseStartup(b); err == nil {
			t.Fatal("it is a startup packet, too")
		}
	})
}

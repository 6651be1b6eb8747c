package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"net/netip"
	"strconv"
	"strings"
)

// The header with which a load balancer names its client: HAProxy's doc/proxy-protocol.txt, sections 2.1 and 2.2. Decision 0056.

const (
	proxyText   = "PROXY "                     // begins version 1
	proxyBinary = "\r\n\r\n\x00\r\nQUIT\n"     // begins version 2
	proxyHead   = len(proxyBinary) + 1 + 1 + 2 // then version and command, family and transport, length

	maxProxyLine = 107
	// MaxProxyBlock is how many bytes of addresses and TLVs a header of version 2 may have. The protocol allows 65535; balancers send a few hundred.
	MaxProxyBlock = 4096
	// MaxProxyHeader is the length in bytes of the longest header that ParseProxyHeader accepts.
	MaxProxyHeader = proxyHead + MaxProxyBlock

	commandLocal, commandProxy = 0x20, 0x21 // with the version

	familyIPv4, familyIPv6, familyUnix = 1, 2, 3
	transportStream                    = 1

	tlvHead     = 3 // type and length
	tlvChecksum = 0x03
)

// ErrNoProxyHeader says that a connection begins with something else.
var ErrNoProxyHeader = errors.New("the connection does not begin with a PROXY header")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// LikeProxyHeader reports whether b, as far as it goes, begins as a PROXY header does. No packet of PostgreSQL's or of TLS begins so.
func LikeProxyHeader(b []byte) bool { return agrees(b, proxyText) || agrees(b, proxyBinary) }

func agrees(b []byte, signature string) bool {
	n := min(len(b), len(signature))
	return string(b[:n]) == signature[:n]
}

// ParseProxyHeader reads a PROXY header of version 1 or 2 from b, which holds everything received so far. n is the number of bytes it
// takes; 0 without an error means that more are needed. Bytes behind it are not looked at.
//
// client is the source address, a mapped one as IPv4. It is the zero AddrPort where the header names no TCP client: LOCAL, UNKNOWN, an
// unspecified family or a Unix socket. The error is ErrNoProxyHeader, or says which rule the header breaks without quoting it.
func ParseProxyHeader(b []byte) (client netip.AddrPort, n int, err error) {
	switch {
	case agrees(b, proxyText):
		client, n, err = parseProxyLine(b)
	case agrees(b, proxyBinary):
		client, n, err = parseProxyBlock(b)
	default:
		err = ErrNoProxyHeader
	}
	if err != nil {
		return netip.AddrPort{}, 0, err
	}
	return netip.AddrPortFrom(client.Addr().Unmap(), client.Port()), n, nil
}

func parseProxyLine(b []byte) (client netip.AddrPort, n int, err error) {
	n = bytes.IndexByte(b[:min(len(b), maxProxyLine)], '\n') + 1
	if n == 0 {
		if len(b) >= maxProxyLine {
			err = errors.New("its line is longer than 107 bytes")
		}
		return client, 0, err
	}
	line, ended := strings.CutSuffix(string(b[len(proxyText):n]), "\r\n")
	words := strings.Split(line, " ")
	switch {
	case !ended:
		return client, 0, errors.New("its line does not end with CR LF")
	case words[0] == "UNKNOWN":
		return client, n, nil
	case words[0] != "TCP4" && words[0] != "TCP6":
		return client, 0, errors.New("its protocol is not TCP4, TCP6 or UNKNOWN")
	case len(words) != 5:
		return client, 0, errors.New("it does not have two addresses and two ports")
	}
	client, err = proxyEndpoint(words[0], words[1], words[3])
	if err == nil {
		_, err = proxyEndpoint(words[0], words[2], words[4])
	}
	return client, n, err
}

func proxyEndpoint(protocol, host, digits string) (netip.AddrPort, error) {
	addr, err := netip.ParseAddr(host)
	if err != nil || addr.Is4() != (protocol == "TCP4") || addr.Zone() != "" {
		return netip.AddrPort{}, errors.New("an address is not valid for " + protocol)
	}
	port, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || len(digits) > 1 && digits[0] == '0' {
		return netip.AddrPort{}, errors.New("a port is not a number from 0 to 65535 without leading zeros")
	}
	return netip.AddrPortFrom(addr, uint16(port)), nil
}

func parseProxyBlock(b []byte) (client netip.AddrPort, n int, err error) {
	if len(b) < proxyHead {
		return client, 0, nil
	}
	head := b[len(proxyBinary):]
	command, family, transport, size := head[0], head[1]>>4, head[1]&0xf, int(binary.BigEndian.Uint16(head[2:]))
	switch n = proxyHead + size; {
	case command != commandLocal && command != commandProxy:
		return client, 0, errors.New("its version is not 2, or its command neither LOCAL nor PROXY")
	case size > MaxProxyBlock:
		return client, 0, errors.New("it has more than " + strconv.Itoa(MaxProxyBlock) + " bytes of addresses and TLVs")
	case len(b) < n:
		return client, 0, nil
	case command == commandLocal: // its family and block must be ignored
		return client, n, nil
	case family > familyUnix || transport > transportStream:
		return client, 0, errors.New("its family is unknown, or its transport is not a stream")
	case family == 0 || transport == 0:
		return client, n, nil
	}
	addresses := [...]int{familyIPv4: 2*4 + 4, familyIPv6: 2*16 + 4, familyUnix: 2 * 108}[family]
	if size < addresses {
		return client, 0, errors.New("it is too short for its addresses")
	}
	if family != familyUnix { // source, destination, source port, destination port
		block := b[proxyHead : proxyHead+addresses]
		addr, _ := netip.AddrFromSlice(block[:(addresses-4)/2])
		client = netip.AddrPortFrom(addr, binary.BigEndian.Uint16(block[addresses-4:]))
	}
	return client, n, checkTLVs(b[:n], proxyHead+addresses)
}

// checkTLVs passes over the TLVs of a header, which begin at at. Only a checksum means something to us: what a balancer says about TLS
// is not about the connection that we have.
func checkTLVs(header []byte, at int) error {
	for summed := false; at < len(header); {
		value := at + tlvHead
		if value > len(header) {
			return errors.New("a TLV is cut off")
		}
		end := value + int(binary.BigEndian.Uint16(header[at+1:]))
		if end > len(header) {
			return errors.New("a TLV is cut off")
		}
		if header[at] == tlvChecksum {
			if summed || end-value != crc32.Size || checksum(header, value) != binary.BigEndian.Uint32(header[value:]) {
				return errors.New("its checksum is wrong")
			}
			summed = true
		}
		at = end
	}
	return nil
}

// checksum is the CRC32C of a header with zeros in place of the sum at at.
func checksum(header []byte, at int) uint32 {
	sum := crc32.Checksum(header[:at], castagnoli)
	sum = crc32.Update(sum, castagnoli, make([]byte, crc32.Size))
	return crc32.Update(sum, castagnoli, header[at+crc32.Size:])
}

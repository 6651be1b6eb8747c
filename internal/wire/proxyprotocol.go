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

// This file parses the PROXY protocol header, in which a load balancer passes on its client's address. See HAProxy's
// doc/proxy-protocol.txt, sections 2.1 and 2.2, and decision 0056.

const (
	proxyV1Signature = "PROXY "                          // begins version 1
	proxyV2Signature = "\r\n\r\n\x00\r\nQUIT\n"          // begins version 2
	proxyV2FixedSize = len(proxyV2Signature) + 1 + 1 + 2 // then version and command, family and transport, length

	maxProxyV1Line = 107
	// MaxProxyV2Payload is how many bytes of addresses and TLVs a header of version 2 may have. The protocol allows 65535; balancers send a few hundred.
	MaxProxyV2Payload = 4096
	// MaxProxyHeader is the length in bytes of the longest header that ParseProxyHeader accepts.
	MaxProxyHeader = proxyV2FixedSize + MaxProxyV2Payload

	commandLocal, commandProxy = 0x20, 0x21 // The high four bits are the version.

	familyIPv4, familyIPv6, familyUnix = 1, 2, 3
	transportStream                    = 1

	tlvHeaderSize = 3 // type and length
	tlvChecksum   = 0x03
)

// ErrNoProxyHeader says that the first bytes of a connection are not a PROXY header.
var ErrNoProxyHeader = errors.New("the connection does not begin with a PROXY header")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// MayBeProxyHeader reports whether b, which may be incomplete, matches the signature of a PROXY header. No PostgreSQL or TLS packet begins
// with such a signature.
func MayBeProxyHeader(b []byte) bool {
	return matchesSignaturePrefix(b, proxyV1Signature) || matchesSignaturePrefix(b, proxyV2Signature)
}

func matchesSignaturePrefix(b []byte, signature string) bool {
	n := min(len(b), len(signature))
	return string(b[:n]) == signature[:n]
}

// ParseProxyHeader reads a PROXY header of version 1 or 2 from b, which holds everything received so far. n is the header's length in
// bytes. If n is 0 and there is no error, more bytes are needed. The bytes after the header are ignored.
//
// The result client is the source address, with an IPv4-mapped address converted to IPv4. It is the zero AddrPort if the header names no
// TCP client: LOCAL, UNKNOWN, an unspecified family or transport, or a Unix socket. The error is ErrNoProxyHeader, or says which rule the
// header breaks without quoting the header.
func ParseProxyHeader(b []byte) (client netip.AddrPort, n int, err error) {
	switch {
	case matchesSignaturePrefix(b, proxyV1Signature):
		client, n, err = parseProxyV1(b)
	case matchesSignaturePrefix(b, proxyV2Signature):
		client, n, err = parseProxyV2(b)
	default:
		err = ErrNoProxyHeader
	}
	if err != nil {
		return netip.AddrPort{}, 0, err
	}
	return netip.AddrPortFrom(client.Addr().Unmap(), client.Port()), n, nil
}

func parseProxyV1(b []byte) (client netip.AddrPort, n int, err error) {
	n = bytes.IndexByte(b[:min(len(b), maxProxyV1Line)], '\n') + 1
	if n == 0 {
		if len(b) >= maxProxyV1Line {
			err = errors.New("its line is longer than 107 bytes")
		}
		return client, 0, err
	}
	line, ended := strings.CutSuffix(string(b[len(proxyV1Signature):n]), "\r\n")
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
	client, err = parseProxyEndpoint(words[0], words[1], words[3])
	if err == nil {
		_, err = parseProxyEndpoint(words[0], words[2], words[4])
	}
	return client, n, err
}

func parseProxyEndpoint(protocol, host, digits string) (netip.AddrPort, error) {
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

func parseProxyV2(b []byte) (client netip.AddrPort, n int, err error) {
	if len(b) < proxyV2FixedSize {
		return client, 0, nil
	}
	head := b[len(proxyV2Signature):]
	command, family, transport, size := head[0], head[1]>>4, head[1]&0xf, int(binary.BigEndian.Uint16(head[2:]))
	n = proxyV2FixedSize + size
	switch {
	case command != commandLocal && command != commandProxy:
		return client, 0, errors.New("its version is not 2, or its command neither LOCAL nor PROXY")
	case size > MaxProxyV2Payload:
		return client, 0, errors.New("it has more than " + strconv.Itoa(MaxProxyV2Payload) + " bytes of addresses and TLVs")
	case len(b) < n:
		return client, 0, nil
	case command == commandLocal: // Its family and address block must be ignored.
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
		block := b[proxyV2FixedSize : proxyV2FixedSize+addresses]
		addr, _ := netip.AddrFromSlice(block[:(addresses-4)/2])
		client = netip.AddrPortFrom(addr, binary.BigEndian.Uint16(block[addresses-4:]))
	}
	return client, n, checkTLVs(b[:n], proxyV2FixedSize+addresses)
}

// checkTLVs validates the TLVs of a version 2 header, which begin at the offset at. It interprets only the checksum. A balancer's TLVs
// about TLS do not describe the connection that reaches us.
func checkTLVs(header []byte, at int) error {
	for summed := false; at < len(header); {
		value := at + tlvHeaderSize
		if value > len(header) {
			return errors.New("a TLV is cut off")
		}
		end := value + int(binary.BigEndian.Uint16(header[at+1:]))
		if end > len(header) {
			return errors.New("a TLV is cut off")
		}
		if header[at] == tlvChecksum {
			if summed || end-value != crc32.Size || proxyHeaderChecksum(header, value) != binary.BigEndian.Uint32(header[value:]) {
				return errors.New("its checksum is wrong")
			}
			summed = true
		}
		at = end
	}
	return nil
}

// proxyHeaderChecksum returns the CRC32C of a header, computed with zeros in place of the checksum at the offset at.
func proxyHeaderChecksum(header []byte, at int) uint32 {
	sum := crc32.Checksum(header[:at], castagnoli)
	sum = crc32.Update(sum, castagnoli, make([]byte, crc32.Size))
	return crc32.Update(sum, castagnoli, header[at+crc32.Size:])
}

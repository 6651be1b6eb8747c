// Package charset converts text between PostgreSQL's encodings, for what one server connection receives on behalf of many clients.
package charset

import (
	"fmt"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/korean"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"
)

// byName has the encodings as servers report them (the manual's "Supported Character Sets"). There are no tables for EUC_JIS_2004,
// SHIFT_JIS_2004, EUC_TW, JOHAB and MULE_INTERNAL.
var byName = map[string]encoding.Encoding{
	"UTF8": encoding.Nop, "UNICODE": encoding.Nop,
	"LATIN1": charmap.ISO8859_1, "LATIN2": charmap.ISO8859_2, "LATIN3": charmap.ISO8859_3, "LATIN4": charmap.ISO8859_4, "LATIN5": charmap.ISO8859_9,
	"LATIN6": charmap.ISO8859_10, "LATIN7": charmap.ISO8859_13, "LATIN8": charmap.ISO8859_14, "LATIN9": charmap.ISO8859_15, "LATIN10": charmap.ISO8859_16,
	"ISO_8859_5": charmap.ISO8859_5, "ISO_8859_6": charmap.ISO8859_6, "ISO_8859_7": charmap.ISO8859_7, "ISO_8859_8": charmap.ISO8859_8,
	"KOI8R": charmap.KOI8R, "KOI8U": charmap.KOI8U, "WIN866": charmap.CodePage866, "WIN874": charmap.Windows874,
	"WIN1250": charmap.Windows1250, "WIN1251": charmap.Windows1251, "WIN1252": charmap.Windows1252, "WIN1253": charmap.Windows1253,
	"WIN1254": charmap.Windows1254, "WIN1255": charmap.Windows1255, "WIN1256": charmap.Windows1256, "WIN1257": charmap.Windows1257, "WIN1258": charmap.Windows1258,
	"EUC_JP": japanese.EUCJP, "SJIS": japanese.ShiftJIS, "EUC_KR": korean.EUCKR, "UHC": korean.EUCKR, "BIG5": traditionalchinese.Big5,
	"EUC_CN": simplifiedchinese.GBK, "GBK": simplifiedchinese.GBK, "GB18030": simplifiedchinese.GB18030,
}

// Convert returns text in another encoding. As on a server, nothing is converted from or to SQL_ASCII. It fails for a character that one of
// the encodings lacks, and for text beyond ASCII in an encoding without a table.
func Convert(text, from, to string) (string, error) {
	if from == to || from == "SQL_ASCII" || to == "SQL_ASCII" || !strings.ContainsFunc(text, func(c rune) bool { return c >= 0x80 }) {
		return text, nil
	}
	source, target := byName[from], byName[to]
	if source == nil || target == nil {
		return "", fmt.Errorf("there is no conversion from %s to %s", from, to)
	}
	plain, err := source.NewDecoder().String(text)
	if err == nil && (source == encoding.Nop || !strings.ContainsRune(plain, '\uFFFD')) { // a decoder's sign for what it does not know
		if text, err = target.NewEncoder().String(plain); err == nil {
			return text, nil
		}
	}
	return "", fmt.Errorf("a character in encoding %s has no equivalent in encoding %s", from, to)
}

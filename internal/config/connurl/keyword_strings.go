package connurl

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
)

var (
	// keywordPair matches the first pair of a keyword/value string. The groups are the keyword, a quoted value and a bare value.
	keywordPair = regexp.MustCompile(`(?s)^(\w+)[[:space:]]*=[[:space:]]*(?:'((?:\\.|[^\\'])*)'|((?:\\.|[^\\'[:space:]])(?:\\.|[^\\[:space:]])*)|$)`)

	escapedCharacter = regexp.MustCompile(`(?s)\\(.)`)
)

// urlOfKeywords converts a string such as "host=pg1 user=app" to a URL with the same parameters. pgconn does not export its parser.
func urlOfKeywords(text string) (string, error) {
	var pairs []string
	for {
		text = strings.TrimLeft(text, " \t\n\v\f\r")
		if text == "" {
			return "postgres:///?" + strings.Join(pairs, "&"), nil
		}
		match := keywordPair.FindStringSubmatch(text)
		if match == nil {
			return "", errors.New(`write postgres://USER@HOST:PORT/DATABASE, or "host=HOST port=PORT user=USER" with single quotes around a value that has spaces`)
		}
		value := escapedCharacter.ReplaceAllString(match[2]+match[3], "$1")
		pairs = append(pairs, match[1]+"="+strings.ReplaceAll(url.QueryEscape(value), "+", "%20"))
		text = text[len(match[0]):]
	}
}

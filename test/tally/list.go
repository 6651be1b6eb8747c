package main

import (
	"fmt"
	"io/fs"
	"strconv"
	"strings"
)

// exception is one line of the list of tests that need not run. It names either a test or the message of a skip.
type exception struct {
	test    test
	message string
	runBy   string
}

type exceptions []exception

func readList(tree fs.FS, name string) (exceptions, error) {
	text, err := fs.ReadFile(tree, name)
	if err != nil {
		return nil, err
	}
	var list exceptions
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		e, ok := parseException(line)
		if !ok {
			return nil, fmt.Errorf(`%s:%d: write: folder and test, or a "message" | what runs it | why it is left out`, name, i+1)
		}
		list = append(list, e)
	}
	return list, nil
}

func parseException(line string) (exception, bool) {
	columns := strings.Split(line, " | ")
	if len(columns) != 3 {
		return exception{}, false
	}
	what := strings.TrimSpace(columns[0])
	runBy := strings.TrimSpace(columns[1])
	if runBy == "" {
		return exception{}, false
	}
	if message, err := strconv.Unquote(what); err == nil {
		return exception{message: message, runBy: runBy}, message != ""
	}
	folder, name, ok := strings.Cut(what, " ")
	return exception{test: test{folder, name}, runBy: runBy}, ok
}

// find returns the exception for a test that has not passed. If the test was skipped, output is what it printed.
func (list exceptions) find(t test, output string) (exception, bool) {
	for _, e := range list {
		hasMessage := e.message != "" && strings.Contains(output, e.message)
		if e.test == t || hasMessage {
			return e, true
		}
	}
	return exception{}, false
}

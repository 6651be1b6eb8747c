package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
)

// summaryLines leaves room for the last words of the script and of make within the 40 lines that a CI service may keep of a log.
const summaryLines = 38

// maxLineLength keeps a message that quotes a large value from pushing the others out of a log that is cut by its size.
const maxLineLength = 400

// summarize prints what has failed in the steps whose results scripts/steps.sh has left in a folder, in at most summaryLines lines.
// It prints nothing if no step has failed.
func summarize(results fs.FS, out io.Writer) error {
	failures, err := failuresOfSteps(results)
	if err != nil || len(failures) == 0 {
		return err
	}
	fmt.Fprintln(out, "== what has failed")
	room := summaryLines - 1
	if len(failures) <= room {
		printFailures(out, failures, room)
		return nil
	}
	room--
	printFailures(out, failures[:room], room)
	fmt.Fprintf(out, "... and %d more failures\n", len(failures)-room)
	return nil
}

// failuresOfSteps begins with the steps that name no test. They are few, and a great number of failed tests must not hide them.
func failuresOfSteps(results fs.FS) ([]*failure, error) {
	marks, err := fs.Glob(results, "*.failed")
	if err != nil {
		return nil, err
	}
	var steps, tests []*failure
	for _, mark := range marks {
		step := strings.TrimSuffix(mark, ".failed")
		found, err := failedTests(results, step)
		if err != nil {
			return nil, err
		}
		tests = append(tests, found...)
		if len(found) > 0 {
			continue
		}
		log, err := fs.ReadFile(results, step+".log")
		if err != nil {
			return nil, err
		}
		steps = append(steps, &failure{"make " + step, rankLog(string(log))})
	}
	return append(steps, tests...), nil
}

func failedTests(results fs.FS, step string) ([]*failure, error) {
	record, err := fs.ReadFile(results, step+".json")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // The step has not run go test.
	}
	if err != nil {
		return nil, err
	}
	failures, err := readFailures(bytes.NewReader(record))
	for _, f := range failures {
		f.title = "make " + step + ": " + f.title
	}
	return failures, err
}

// printFailures prints at most room lines. A failure that gets only one has its message on the line of its title.
func printFailures(out io.Writer, failures []*failure, room int) {
	for i, extra := range shareLines(failures, room-len(failures)) {
		f := failures[i]
		title := "FAIL " + shorten(f.title)
		if extra == 0 && len(f.lines) > 0 {
			title += ": " + shorten(f.best(1)[0])
		}
		fmt.Fprintln(out, title)
		for _, text := range f.best(extra) {
			fmt.Fprintln(out, "    "+shorten(text))
		}
	}
}

// shareLines deals the spare lines to the failures in turn, and returns how many each has got.
func shareLines(failures []*failure, spare int) []int {
	shares := make([]int, len(failures))
	for round := range spare {
		for i, f := range failures {
			if spare > 0 && round < len(f.lines) {
				shares[i]++
				spare--
			}
		}
	}
	return shares
}

func shorten(text string) string {
	if len(text) <= maxLineLength {
		return text
	}
	return strings.ToValidUTF8(text[:maxLineLength], "") + "..."
}

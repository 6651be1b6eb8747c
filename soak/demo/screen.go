package demo

import (
	"fmt"
	"io"
	"strings"
	"sync"
)

// Control sequences of ANSI terminals.
const (
	eraseLine = "\r\x1b[K"
	wrapOff   = "\x1b[?7l"
	wrapOn    = "\x1b[?7h"
)

// screen is the demo's output. On a terminal each status line replaces the one before, so that the instructions stay in view.
type screen struct {
	out        io.Writer
	isTerminal bool

	mu          sync.Mutex // guards out and showsStatus
	showsStatus bool
}

// say writes lines that stay.
func (s *screen) say(format string, args ...any) { s.write(wrap(fmt.Sprintf(format, args...)), false) }

// status writes the figures of a second. They stay if they have a second line, which lists errors.
func (s *screen) status(text string) {
	if !s.isTerminal || strings.Contains(text, "\n") {
		s.say("%s", text)
		return
	}
	s.write(wrapOff+text+wrapOn, true) // A line that a narrow terminal has wrapped could not be erased.
}

func (s *screen) write(text string, isStatus bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.showsStatus {
		text = eraseLine + text
	}
	fmt.Fprint(s.out, text)
	s.showsStatus = isStatus
}

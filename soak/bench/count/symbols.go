package main

import (
	"debug/elf"
	"debug/gosym"
	"fmt"
	"regexp"

	"fencepost/soak/rig/try"
)

// symbols finds the source of an instruction in Go's own table. Valgrind's names are unreliable, because it loses track of the running
// function when Go switches stacks.
type symbols struct {
	*gosym.Table
	incidental map[*gosym.Func]bool // caches isIncidental
}

func readSymbols(program string) symbols {
	file := try.Get(elf.Open(program))
	defer file.Close()
	lines := file.Section(".gopclntab")
	if lines == nil || file.Type != elf.ET_EXEC || file.Section(".symtab") == nil {
		try.To(fmt.Errorf("%s must be a Go program that was built without -ldflags=-s and -buildmode=pie", program))
	}
	table := gosym.NewLineTable(try.Get(lines.Data()), file.Section(".text").Addr)
	return symbols{Table: try.Get(gosym.NewTable(nil, table)), incidental: map[*gosym.Func]bool{}}
}

// function names the function at an address that is not incidental.
func (s symbols) function(address uint64) string { return s.PCToFunc(address).Name }

// These match the code that runs by the clock or by chance, and not because of a transaction.
var (
	incidentalFiles = regexp.MustCompile(`(^|/)runtime/(` +
		`proc|runtime[12]|lock|netpoll|time\.|os_|sys_|trace|histogram|mgc|mstats|preempt|list_manual` + // the scheduler and the garbage collector
		`|stack|stkframe|symtab` + // the growth of a new goroutine's stack
		`)[^/]*$`)
	incidentalFunctions = regexp.MustCompile(`^(` +
		`gogo|runtime\.(gogo|mcall)` + // the scheduler
		`|runtime\.(interfaceSwitch|typeAssert|getitab|\(\*itabTableType\)\.find)` + // Go caches their results at a random call.
		`|net/(http|textproto|url)\..*` + // the request that ends a window
		`)$`)
)

// isIncidental reports whether an instruction belongs to such code, or is not Go at all.
func (s symbols) isIncidental(address uint64) bool {
	function := s.PCToFunc(address)
	if function == nil {
		return true
	}
	if _, isKnown := s.incidental[function]; !isKnown {
		file, _, _ := s.PCToLine(function.Entry)
		s.incidental[function] = incidentalFiles.MatchString(file) || incidentalFunctions.MatchString(function.Name)
	}
	return s.incidental[function]
}

// Package active tells mutated code which mutants are switched on. All mutants of a run are compiled in at once, so that the program and
// each test are built only once.
package active

import (
	"os"
	"strconv"
	"strings"
)

// Variable is the environment variable that lists the numbers of the active mutants, with commas between them.
const Variable = "MUTANTS"

// MaxNumber is the highest number that a mutant can have.
const MaxNumber = 1000

var switchedOn = parse(os.Getenv(Variable))

// Is reports whether the mutant with this number is switched on.
func Is(number int) bool {
	return switchedOn[number]
}

func parse(list string) (on [MaxNumber + 1]bool) {
	for field := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		number, err := strconv.Atoi(field)
		if err != nil {
			panic(Variable + " must list numbers: " + err.Error())
		}
		on[number] = true
	}
	return on
}

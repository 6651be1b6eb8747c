package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// The shell splits "--hosts a, b" at the space, and b then looks like the name of the file to write. Its position helps to tell the
// two apart, and the flag library does not keep that.

// precedingFlags has, by the index of each argument, the flag that stands directly before that argument.
type precedingFlags map[int]givenFlag

type givenFlag struct {
	name, value string
	isList      bool
}

// watchFlags returns a map that is filled while the command line is parsed. Call it after all flags are defined.
func watchFlags(flags *pflag.FlagSet) precedingFlags {
	preceding := precedingFlags{}
	flags.VisitAll(func(flag *pflag.Flag) {
		_, isList := flag.Value.(pflag.SliceValue)
		if isList {
			flag.DefValue = "" // The help would print "[]" for a list that is wrapped.
		}
		flag.Value = watchedValue{flag.Value, func(value string) {
			preceding[flags.NArg()] = givenFlag{flag.Name, value, isList}
		}}
	})
	return preceding
}

type watchedValue struct {
	pflag.Value
	onSet func(value string)
}

func (v watchedValue) Set(value string) error {
	v.onSet(value)
	return v.Value.Set(value)
}

// refuseSplitList returns an error if an argument directly follows a list, and looks like more of that list.
func (p precedingFlags) refuseSplitList(args []string) error {
	for i, arg := range args {
		if flag := p[i]; flag.isList && continuesList(flag.value, arg) {
			return fmt.Errorf("the list of --%[1]s ends at a space: write it without spaces, as in --%[1]s a,b. "+
				"If the next word names the file to write, put it before the flags", flag.name)
		}
	}
	return nil
}

var (
	addressLike = regexp.MustCompile(`^[\d.]+$|:\d+$`)
	digits      = regexp.MustCompile(`\d+`)
)

// continuesList reports whether a word is more likely a further host than a file. Scripts may give a file any other name.
func continuesList(list, word string) bool {
	if slices.Contains([]string{".toml", ".conf"}, filepath.Ext(word)) {
		return false
	}
	last := list[strings.LastIndex(list, ",")+1:]
	_, domain, _ := strings.Cut(last, ".")
	hasComma := last == "" || strings.Contains(word, ",")
	hasSameDomain := domain != "" && strings.HasSuffix(word, "."+domain)
	differsInNumber := digits.ReplaceAllString(word, "0") == digits.ReplaceAllString(last, "0")
	return hasComma || hasSameDomain || differsInNumber || addressLike.MatchString(word)
}

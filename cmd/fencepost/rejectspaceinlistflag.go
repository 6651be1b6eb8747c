package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// The shell splits "--hosts a, b" at the space, and b then looks like the name of the file to write. This file detects that mistake. It
// needs to know which flag precedes an argument, which the flag library does not record.

// precedingFlags maps the index of a positional argument to the flag that directly precedes that argument.
type precedingFlags map[int]givenFlag

type givenFlag struct {
	name, value string
	isList      bool
}

// trackPrecedingFlags returns a map that is filled while the command line is parsed. Call it after all flags are defined.
func trackPrecedingFlags(flags *pflag.FlagSet) precedingFlags {
	preceding := precedingFlags{}
	flags.VisitAll(func(flag *pflag.Flag) {
		_, isList := flag.Value.(pflag.SliceValue)
		if isList {
			flag.DefValue = "" // Otherwise the help would print "[]" as the default of a wrapped list flag.
		}
		flag.Value = notifyingFlagValue{flag.Value, func(value string) {
			preceding[flags.NArg()] = givenFlag{flag.Name, value, isList}
		}}
	})
	return preceding
}

type notifyingFlagValue struct {
	pflag.Value
	onSet func(value string)
}

func (v notifyingFlagValue) Set(value string) error {
	v.onSet(value)
	return v.Value.Set(value)
}

// rejectListSplitBySpace returns an error if an argument directly follows a list flag, and looks like a further item of that list.
func (p precedingFlags) rejectListSplitBySpace(args []string) error {
	for i, arg := range args {
		if flag := p[i]; flag.isList && looksLikeNextListItem(flag.value, arg) {
			return fmt.Errorf("the list of --%[1]s ends at a space: write it without spaces, as in --%[1]s a,b. "+
				"If the next word names the file to write, put it before the flags", flag.name)
		}
	}
	return nil
}

var (
	addressPattern = regexp.MustCompile(`^[\d.]+$|:\d+$`)
	digitsPattern  = regexp.MustCompile(`\d+`)
)

// looksLikeNextListItem reports whether word is more likely a further host of list than a file name. Any word that does not look like a
// host must pass as a file name, because scripts may choose such names.
func looksLikeNextListItem(list, word string) bool {
	if slices.Contains([]string{".toml", ".conf"}, filepath.Ext(word)) {
		return false
	}
	last := list[strings.LastIndex(list, ",")+1:]
	_, domain, _ := strings.Cut(last, ".")
	hasComma := last == "" || strings.Contains(word, ",")
	hasSameDomain := domain != "" && strings.HasSuffix(word, "."+domain)
	differsInNumber := digitsPattern.ReplaceAllString(word, "0") == digitsPattern.ReplaceAllString(last, "0")
	return hasComma || hasSameDomain || differsInNumber || addressPattern.MatchString(word)
}

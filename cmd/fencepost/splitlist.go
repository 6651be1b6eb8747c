package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// The shell splits "--hosts a, b" at the space, and b then looks like the name of the file to write. Only its position tells the two
// apart, which the flag library does not keep.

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

// refuseSplitList returns an error if an argument directly follows a list, and does not look like a settings file.
func (p precedingFlags) refuseSplitList(args []string) error {
	for i, arg := range args {
		flag := p[i]
		hasSettingsSuffix := slices.Contains([]string{".toml", ".conf"}, filepath.Ext(arg))
		isPath := strings.Contains(arg, "/") && !strings.HasSuffix(flag.value, ",") // A list of hosts can have socket directories.
		if flag.isList && !hasSettingsSuffix && !isPath {
			return fmt.Errorf("the list of --%[1]s ends at a space: write it without spaces, as in --%[1]s a,b. "+
				"If the next word names the file to write, put it before the flags", flag.name)
		}
	}
	return nil
}

// Command tally reads the output of go test -json. It prints a line for each package and the output of failed tests, and counts the tests
// at the end. With -audit it checks instead that the runs in its input have left out no test of the repository, and with -slowest it
// shows where their time went. With -failures it reads the results of scripts/steps.sh, and sums up what has failed in a few lines.
package main

import (
	"flag"
	"fmt"
	"os"
	"regexp"
)

func main() {
	verbose := flag.Bool("v", false, "print the output of every test")
	list := flag.String("audit", "", "fail if a test below this folder has not passed and is not in the named `list`")
	var excused *regexp.Regexp
	flag.Func("except", "with -audit, also excuse each test whose folder, a space and its name match this `expression`", func(expression string) (err error) {
		excused, err = regexp.Compile(expression)
		return err
	})
	results := flag.String("failures", "", "name the failed tests and steps in this `folder` of results, with their messages")
	count := flag.Int("slowest", 0, "print this `number` of the slowest packages and tests")
	flag.Parse()

	var err error
	switch {
	case *list != "":
		err = audit(os.Stdin, os.Stdout, os.DirFS("."), *list, excused)
	case *results != "":
		err = summarize(os.DirFS(*results), os.Stdout)
	case *count > 0:
		err = slowest(os.Stdin, os.Stdout, *count)
	default:
		err = report(os.Stdin, os.Stdout, *verbose)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

package arm

import (
	"context"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// Programs are what the arms run.
type Programs struct {
	Fencepost, Control string   // files
	PgBouncer, HAProxy []string // command lines
}

// Find builds or fetches what the named arms need, into dir, unless it is there. fencepost is a file to take instead of
// building one; "" builds it. It blocks on the compiler and on Debian's mirror until ctx ends.
func (p *Programs) Find(ctx context.Context, dir, fencepost string, arms []string) (err error) {
	defer try.Catch(&err)
	needs := func(names ...string) bool {
		return slices.ContainsFunc(names, func(n string) bool { return slices.Contains(arms, n) })
	}
	if slices.ContainsFunc(arms, IsFencepost) {
		p.Fencepost = try.Get(product.Build(ctx, fencepost, dir))
	}
	if needs(Control, StatusControl) {
		p.Control = try.Get(program.Binary(ctx, "", dir, "fencepost/test/control"))
	}
	if needs(Fixed, Balanced) {
		p.PgBouncer, _, err = debian.Find(ctx, dir, debian.PgBouncer)
		try.To(err)
	}
	if needs(Balanced) {
		p.HAProxy, _, err = debian.Find(ctx, dir, debian.HAProxy)
	}
	return err
}

var versionNumber = regexp.MustCompile(`\d+(\.\d+)+`)

// number is the version's number alone.
func number(argv []string, arg string) string {
	return versionNumber.FindString(program.Version(append(slices.Clone(argv), arg)...))
}

func pgxVersion() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, m := range info.Deps {
		if strings.HasPrefix(m.Path, "github.com/jackc/pgx") {
			return m.Version
		}
	}
	return ""
}

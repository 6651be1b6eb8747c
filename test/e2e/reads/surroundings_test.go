package reads

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// replaceOnStandby restarts the standby with some functions of its libraries replaced by those of a C source.
func replaceOnStandby(g *Group, source string) {
	standby := g.Nodes[1]
	library := filepath.Join(standby.DataDir, "replaced.so")
	compiler := exec.Command("gcc", "-shared", "-fPIC", "-fno-builtin", "-o", library, "-x", "c", "-")
	if compiler.Err != nil {
		g.T.Skip("needs gcc")
	}
	compiler.Stdin = strings.NewReader(source)
	output, err := compiler.CombinedOutput()
	Must(g.T, err, string(output))
	standby.Env = []string{"LD_PRELOAD=" + library}
	Must(g.T, standby.Restart(g.T.Context()))
}

// staysFor reads until several reads have stayed on the primary for a reason. None may run elsewhere.
func (g *readers) staysFor(t *testing.T, reason string) {
	t.Helper()
	c := MustLogin(t, g.Transaction())
	Await(t, "reads stay on the primary", func() bool {
		c.Asks(t, readCounter, atPrimary)
		return t.Failed() || g.stayed(reason) > 3
	})
}

func TestReadsAvoidAStandbyWithOtherCollations(t *testing.T) {
	t.Parallel()
	var otherICU strings.Builder
	for release := 50; release < 100; release++ { // ICU has its release in the name of each function.
		fmt.Fprintf(&otherICU, "void ucol_getVersion_%d(void *collator, char *v) { v[0] = v[1] = v[2] = v[3] = 1; }\n", release)
	}
	const otherLibc = `int strcmp(const char *, const char *);
		int strcoll(const char *a, const char *b) { return strcmp(b, a); }
		int strcoll_l(const char *a, const char *b, void *locale) { return strcmp(b, a); }`
	for library, source := range map[string]string{"ICU": otherICU.String(), "libc": otherLibc} {
		t.Run(library, func(t *testing.T) {
			t.Parallel()
			g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
				if library == "ICU" && !g.Holds(g.Node, "EXISTS (SELECT FROM pg_collation WHERE collprovider = 'i')") {
					t.Skip("this PostgreSQL was built without ICU")
				}
				g.SQL("UPDATE pg_database SET datcollate = 'C.UTF-8' WHERE datname = current_database()") // C needs no library.
				replaceOnStandby(g, source)
			})
			g.staysFor(t, "collations")
		})
	}
}

// skewedClock is ahead by as many milliseconds as the file skew in the data directory has bytes.
const skewedClock = `#include <sys/stat.h>
#include <sys/time.h>
#include <time.h>
int gettimeofday(struct timeval *to, void *zone) {
	struct timespec now;
	struct stat skew;
	clock_gettime(CLOCK_REALTIME, &now);
	long micros = now.tv_nsec / 1000 + (stat("skew", &skew) == 0 ? skew.st_size * 1000 : 0);
	to->tv_sec = now.tv_sec + micros / 1000000;
	to->tv_usec = micros % 1000000;
	return 0;
}`

func TestReadsAvoidAStandbyWithAnotherClock(t *testing.T) {
	t.Parallel()
	setSkew := func(g *Group, milliseconds int) {
		Must(t, os.WriteFile(filepath.Join(g.Nodes[1].DataDir, "skew"), make([]byte, milliseconds), 0o644))
	}
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		replaceOnStandby(g, skewedClock)
		setSkew(g, 20_000)
	})
	g.staysFor(t, "clock")

	g.Set(`catalog_interval = "1s"`)
	setSkew(g.Group, 300)
	c := g.warm(t, g.Transaction())

	before := g.stayed("clock")
	setSkew(g.Group, 20_000)
	Await(t, "reads leave the standby again", func() bool {
		c.Does(t, readCounter)
		return g.stayed("clock") > before
	})
}

func TestReadsAvoidAStandbyWithOtherFormatsOrThresholds(t *testing.T) {
	t.Parallel()
	for name, value := range map[string]string{"bytea_output": "escape", "pg_trgm.similarity_threshold": "0.9"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newReaders(t, Front{Standbys: 1})
			g.reloads(t, g.Nodes[1], name, value)
			g.staysFor(t, "defaults")
		})
	}
}

func TestALoadedLibraryIsNoOtherDefault(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		for _, n := range g.Nodes {
			Must(t, n.Configure(map[string]string{"pg_trgm.similarity_threshold": ".40"}))
		}
		Must(t, g.Node.Configure(map[string]string{"session_preload_libraries": "pg_trgm"}))
	})
	g.warm(t, g.Transaction())
}

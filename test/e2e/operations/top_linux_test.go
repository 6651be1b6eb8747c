package operations

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// terminal is the user's side of a pseudo-terminal in which a program runs.
type terminal struct {
	t          *testing.T
	keyboard   io.Writer
	screenFile string // receives all that the program draws
}

func startInTerminal(t *testing.T, c *exec.Cmd) terminal {
	t.Helper()
	userSide, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	Must(t, err)
	t.Cleanup(func() { userSide.Close() })
	fd := int(userSide.Fd())
	Must(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	Must(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 30, Col: 160}))
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	Must(t, err)
	programSide, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	Must(t, err)
	defer programSide.Close()

	c.Stdin, c.Stdout, c.Stderr = programSide, programSide, programSide
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	c.Env = append(os.Environ(), "TERM=xterm")
	Must(t, c.Start())
	t.Cleanup(func() { c.Process.Kill() }) // It may have ended.

	screen, err := os.Create(filepath.Join(t.TempDir(), "screen"))
	Must(t, err)
	go func() {
		defer screen.Close()
		io.Copy(screen, userSide)
	}()
	return terminal{t: t, keyboard: userSide, screenFile: screen.Name()}
}

func (term terminal) press(keys string) {
	term.t.Helper()
	_, err := io.WriteString(term.keyboard, keys)
	Must(term.t, err)
}

func (term terminal) awaitText(text string) {
	term.t.Helper()
	Await(term.t, "the screen shows "+text, func() bool { return strings.Contains(File(term.t, term.screenFile), text) })
}

func TestTopShowsAPoolAndPausesIt(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	MustLogin(t, l.Transaction()).Asks(t, "SELECT 1", "1")
	top := exec.CommandContext(t.Context(), try.Get(Program()), "top", "--config", l.Pooler.File)
	term := startInTerminal(t, top)
	term.awaitText("transaction")

	term.press("py")
	Await(t, "the database is paused", func() bool {
		return slices.ContainsFunc(l.Rows("SHOW DATABASES"), func(r product.Row) bool { return r["name"] == "transaction" && r["paused"] == "1" })
	})
	term.press("q")
	Must(t, top.Wait())
}

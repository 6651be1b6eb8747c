//go:build linux

package troubles

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"fencepost/soak/rig/poll"
)

// ownMounts lets the commands of run.before mount what only this pooler sees.
func (r *run) ownMounts() { r.wrapper = []string{"unshare", "--mount"} }

func (r *run) mountDisk(kind, options string) {
	r.must(unix.Mount("trouble", r.path("disk"), kind, 0, options))
	r.t.Cleanup(func() { r.must(unix.Unmount(r.path("disk"), unix.MNT_DETACH)) })
}

// smallDisk puts the folder disk, which has the state file, on a file system of its own.
func (r *run) smallDisk() { r.mountDisk("tmpfs", "size=256k,mode=0777") }

// fillDisk takes all the space that is left on the small disk.
func (r *run) fillDisk() {
	err := os.WriteFile(r.path("disk/ballast"), make([]byte, 1<<20), 0o644)
	if !errors.Is(err, unix.ENOSPC) {
		r.t.Fatalf("the disk is not full: %v", err)
	}
}

// hangDisk makes every access to the folder disk wait, as on an NFS mount whose server is gone. It is a FUSE mount that nobody serves.
func (r *run) hangDisk() {
	device, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	r.must(err)
	r.mountDisk("fuse", fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0,allow_other", device))
	r.t.Cleanup(func() { unix.Close(device) }) // ends the waits
	r.witnessHangingDisk()
}

// delayStateFile makes the first read of the state file wait. The file is a pipe, to which the test writes late.
func (r *run) delayStateFile(delay time.Duration) {
	var cluster string
	r.must(r.server.QueryRow(r.t.Context(), "SELECT system_identifier::text FROM pg_control_system()", &cluster))
	path := r.settings.stateFile
	r.must(unix.Mkfifo(path, 0o644))
	r.must(os.WriteFile(path+".record", []byte("{}"), 0o644)) // It marks the pipe as a state file, which may be replaced.
	isWritten := false
	r.t.Cleanup(poll.Start(delay, 50*time.Millisecond, func(context.Context) {
		if isWritten {
			return
		}
		pipe, err := os.OpenFile(path, os.O_WRONLY|unix.O_NONBLOCK, 0)
		if err != nil {
			return // nobody reads yet
		}
		defer pipe.Close()
		isWritten = true
		fmt.Fprintf(pipe, `{"system_identifier":%q,"timeline":1}`, cluster)
	}))
}

// postdateFiles moves the times of the pooler's files, and those within the state files, a year ahead.
func (r *run) postdateFiles() {
	now := time.Now().UTC()
	later := now.AddDate(1, 0, 0)
	stateFiles, err := filepath.Glob(r.settings.stateFile + "*")
	r.must(err)
	for _, path := range append(stateFiles, r.path("userlist.txt")) {
		text, err := os.ReadFile(path)
		r.must(err)
		text = bytes.ReplaceAll(text, []byte(now.Format(`"2006-`)), []byte(later.Format(`"2006-`)))
		r.must(os.WriteFile(path, text, 0o644))
		r.must(os.Chtimes(path, later, later))
	}
}

// logToPipe sends the pooler's standard error to a pipe, and returns the reader's end. Nobody reads from it.
func (r *run) logToPipe() *os.File {
	r.must(unix.Mkfifo(r.path("pipe"), 0o600))
	reader, err := os.OpenFile(r.path("pipe"), os.O_RDONLY|unix.O_NONBLOCK, 0)
	r.must(err)
	r.t.Cleanup(func() { reader.Close() })
	r.before("exec 2>pipe")
	return reader
}

// fillPipe leaves no room for another byte in the log's pipe.
func (r *run) fillPipe() {
	writer, err := unix.Open(r.path("pipe"), unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	r.must(err)
	defer unix.Close(writer)
	for _, size := range []int{4096, 1} {
		for err = nil; err == nil; {
			_, err = unix.Write(writer, make([]byte, size))
		}
		if !errors.Is(err, unix.EAGAIN) {
			r.t.Fatal(err)
		}
	}
}

// oneCPU confines the pooler to one of the processors that the test may use.
func (r *run) oneCPU() {
	var allowed unix.CPUSet
	r.must(unix.SchedGetaffinity(0, &allowed))
	cpu := 0
	for !allowed.IsSet(cpu) {
		cpu++
	}
	r.before(fmt.Sprintf("taskset --pid --cpu-list %d $$", cpu))
}

// throttle stops the pooler for most of each period until the row ends, as a container's CPU quota does.
func (r *run) throttle(stopped, running time.Duration) {
	process := r.process
	r.t.Cleanup(poll.Start(0, time.Millisecond, func(ctx context.Context) {
		_ = process.Signal(syscall.SIGSTOP) // the verdict tells if it is gone
		_ = poll.For(ctx, stopped)
		_ = process.Signal(syscall.SIGCONT)
		_ = poll.For(ctx, running)
	}))
}

// limit sets a resource limit, soft and hard, by the name that prlimit has for it.
func (r *run) limit(resource string, value int) {
	r.before(fmt.Sprintf("prlimit --pid $$ --%s=%d", resource, value))
}

// namelessAccount runs the pooler under a user ID that has no entry in /etc/passwd, and no other process.
func (r *run) namelessAccount() { r.uid = 1_000_000 + r.port }

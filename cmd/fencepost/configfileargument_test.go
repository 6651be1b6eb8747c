package main

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"fencepost/soak/rig/try"
)

// Right after init, every command finds the file, whether it is named or not.
func TestCommandsFindTheSettings(t *testing.T) {
	if _, err := os.Stat(defaultConfigPath); !os.IsNotExist(err) {
		t.Skip("this machine has settings of its own")
	}
	t.Chdir(t.TempDir())
	usualSocketDirs := socketDirs
	t.Cleanup(func() { socketDirs = usualSocketDirs })
	socketDirs = []string{t.TempDir()} // A command without a file would find a Fencepost that runs on this machine.
	console, err := net.Listen("tcp", "127.0.0.1:0")
	try.Must(t, err)
	defer console.Close()
	go func() { // It refuses every login until the test ends.
		for c, err := console.Accept(); err == nil; c, err = console.Accept() {
			c.Close()
		}
	}()
	says := func(args, want string) {
		var out strings.Builder
		r := root()
		r.SetArgs(strings.Fields(args))
		r.SetOut(&out)
		r.SetErr(&out)
		if err := r.Execute(); !strings.Contains(out.String(), want) {
			t.Errorf("%s: %v\n%s", args, err, &out)
		}
	}
	says("explain", "name your settings file")
	says(fmt.Sprint("init --hosts a --user app --password p --port ", console.Addr().(*net.TCPAddr).Port), "Wrote")
	says("check", "fencepost.toml: no problems")
	for _, command := range []string{"explain", "explain main", "top", "switchover main"} {
		for _, file := range []string{"", " fencepost.toml", " -c fencepost.toml"} {
			says(command+file, console.Addr().String())
		}
		says(command+" other.toml", "other.toml")
	}
	says("explain fencepost.toml main", console.Addr().String())
	says("explain main other.conf", "other.conf")
	says("switchover fencepost.toml", "accepts 1 arg")
}

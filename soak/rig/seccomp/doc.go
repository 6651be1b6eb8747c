// Package seccomp runs a command under a seccomp filter, as a container runtime does. Go cannot run code between fork and exec, so
// the program that imports this package starts itself again, installs the filter, and becomes the command. It works on Linux only.
package seccomp

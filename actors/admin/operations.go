package admin

import (
	"fencepost/actors/admin/orders"
	"fencepost/actors/admin/survey"
)

// Operations is what the console needs of the process; the supervisor implements it. Safe for any goroutine.
type Operations interface {
	orders.Process
	survey.Process
	// Reload reads the settings file again, as SIGHUP does. On an error everything stays as it was.
	Reload() error
	// Set changes a setting of [fencepost] until the next Reload.
	Set(key, value string) error
	// Shutdown ends the process: it returns at once and the end follows.
	Shutdown(how Shutdown)
}

// Shutdown says how the process ends.
type Shutdown uint8

// The ways to end.
const (
	Immediate      Shutdown = iota // now
	WaitForServers                 // each session at its next transaction boundary (57P01), then the process
	WaitForClients                 // when the last client has left
)

package admin

import (
	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/orders"
)

// ProcessControl is what the console needs of the process; the supervisor implements it. Safe for any goroutine.
type ProcessControl interface {
	orders.Process
	introspect.Process
	// Reload reads the settings file again, as SIGHUP does. On an error everything stays as it was, unless the error is a *guard.Panic.
	// Some of the new settings may then be in force.
	Reload() error
	// Set changes a setting of [fencepost] until the next Reload.
	Set(key, value string) error
	// Shutdown begins to end the process. It returns without waiting for the end.
	Shutdown(how ShutdownMode)
}

// ShutdownMode says how the process ends.
type ShutdownMode uint8

// The shutdown modes.
const (
	ShutdownImmediate      ShutdownMode = iota // ends at once
	ShutdownWaitForServers                     // after drain_grace and drain_linger, ends sessions between transactions (57P01)
	ShutdownWaitForClients                     // after drain_grace and drain_linger, waits up to drain_timeout for clients to leave
)

//go:build race

package cluster

import "runtime"

// All timers of a synctest bubble share one context of the race detector, and Go 1.26 crashes if two threads use it at once. That takes
// two goroutines that receive from expired timers together, as memberlist's do. The detector finds races by the order of events, so it
// needs no second thread.
func init() { runtime.GOMAXPROCS(1) }

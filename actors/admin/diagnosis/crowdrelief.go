package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"fencepost/actors/frontend"
)

// This file says how to free a pool whose holders do not wait for anybody else.

// manyHolders is the number of an application's busy clients from which disconnecting one is no relief.
const manyHolders = 4

// relief returns the steps that free connections at once, if there are any.
func (c *Crowd) relief() (steps []string) {
	canBeEnded := slices.Contains([]*cause{slow, lengthy, idling, unsynced, pinning, unread, unsent}, c.cause)
	if !canBeEnded || c.culprits[0].Held < frontend.LongWait { // A young holder will soon end by itself.
		return nil
	}
	oldest := &c.culprits[0]
	isBusy := c.cause == slow || c.cause == lengthy
	if name, count := c.mainApplication(); isBusy && name != "" {
		steps = append(steps, fmt.Sprintf("Throttle the application %q, or stop it if its work can wait. It holds %d of the %d connections. "+
			"To contain it in future, give it a user or a database entry with a small pool of its own.", name, count, len(c.holders)))
	}
	free := fmt.Sprintf("To free a connection, run KILL_CLIENT %d; on this process's admin console. "+
		"That disconnects the oldest of these clients, and rolls back what it has not committed.", oldest.Client)
	if oldest.Pins != "" {
		free += " It also loses its session state (" + pinInWords.Replace(oldest.Pins) + "), so check first that no running job relies on that."
	}
	free += killCaveat(&oldest.HolderRow, c.server)
	if len(c.culprits) >= manyHolders {
		free += " SHOW HOLDERS has the client_id of the others."
	}
	return append(steps, free)
}

// mainApplication returns the application whose many culprits hold most of the pool, or "".
func (c *Crowd) mainApplication() (name string, count int) {
	counts := map[string]int{}
	for i := range c.culprits {
		counts[c.culprits[i].Application]++
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		count := counts[name]
		if count >= manyHolders && 2*count > len(c.holders) {
			return name, count
		}
	}
	return "", 0
}

// pinInWords rewords the column pinned of SHOW HOLDERS.
var pinInWords = strings.NewReplacer("prepared_statements", "SQL-level prepared statements", "session", "state that cannot be reset",
	"unknown", "state that could not be checked", "_", " ", ",", ", ")

// pins lists what pins the culprits.
func (c *Crowd) pins() string {
	var pins []string
	for i := range c.culprits {
		pins = append(pins, strings.FieldsFunc(c.culprits[i].Pins, func(r rune) bool { return r == ',' })...)
	}
	return pinInWords.Replace(listNames(distinct(pins)))
}

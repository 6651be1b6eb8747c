package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"fencepost/actors/frontend"
)

// This file has the advice on how to free a full pool whose holders are not blocked by anybody else.

// manyHoldersThreshold is how many clients must be to blame for a full pool before it no longer helps much to disconnect just one.
const manyHoldersThreshold = 4

// immediateRemedies returns the steps that free connections at once, if there are any.
func (c *SaturatedPool) immediateRemedies() (steps []string) {
	canBeEnded := slices.Contains([]*saturationCause{causeSlowQuery, causeLongTransaction, causeIdleInTransaction, causeIdleWithoutSync, causePinned, causeSlowReader, causeSlowSender}, c.cause)
	if !canBeEnded || c.culprits[0].Held < frontend.LongWaitThreshold { // A client that got its connection recently will soon release it by itself.
		return nil
	}
	oldest := &c.culprits[0]
	isBusy := c.cause == causeSlowQuery || c.cause == causeLongTransaction
	if name, count := c.dominantApplication(); isBusy && name != "" {
		steps = append(steps, fmt.Sprintf("Throttle the application %q, or stop it if its work can wait. It holds %d of the %d connections. "+
			"To contain it in future, give it a user or a database entry with a small pool of its own.", name, count, len(c.holders)))
	}
	free := fmt.Sprintf("To free a connection, run KILL_CLIENT %d; on this process's admin console. "+
		"That disconnects the oldest of these clients, and rolls back what it has not committed.", oldest.Client)
	if oldest.Pins != "" {
		free += " It also loses its session state (" + pinReasonReplacer.Replace(oldest.Pins) + "), so check first that no running job relies on that."
	}
	free += killClientCaveat(&oldest.HolderRow, c.server)
	if len(c.culprits) >= manyHoldersThreshold {
		free += " SHOW HOLDERS has the client_id of the others."
	}
	return append(steps, free)
}

// dominantApplication looks at the clients that are to blame for the full pool. It returns the application whose share of them holds more
// than half of the connections in use, and the number of its clients among them. It returns "" if there is no such application with at
// least manyHoldersThreshold of these clients.
func (c *SaturatedPool) dominantApplication() (name string, count int) {
	counts := map[string]int{}
	for i := range c.culprits {
		counts[c.culprits[i].Application]++
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		count := counts[name]
		if count >= manyHoldersThreshold && 2*count > len(c.holders) {
			return name, count
		}
	}
	return "", 0
}

// pinReasonReplacer turns a value of the column pinned of SHOW HOLDERS into plain words.
var pinReasonReplacer = strings.NewReplacer("prepared_statements", "SQL-level prepared statements", "session", "state that cannot be reset",
	"unknown", "state that could not be checked", "_", " ", ",", ", ")

// describePinReasons lists why the clients that are to blame for the full pool are pinned to their connections.
func (c *SaturatedPool) describePinReasons() string {
	var pins []string
	for i := range c.culprits {
		pins = append(pins, strings.FieldsFunc(c.culprits[i].Pins, func(r rune) bool { return r == ',' })...)
	}
	return pinReasonReplacer.Replace(listNames(sortedUnique(pins)))
}

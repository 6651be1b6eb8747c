package diagnosis

import (
	"cmp"
	"fmt"
	"strings"

	"fencepost/actors/admin/introspect"
)

// findUnresponsiveActors adds findings for the event loops, the fleet's actor and the shards that did not answer when the snapshot was
// taken.
func findUnresponsiveActors(c *ruleRun) {
	if c.IsDraining { // At the end of a shutdown, the actors stop before the status page does.
		return
	}
	if c.LoopsError != "" {
		f := c.addFinding(UrgencyClientsWait, SectionPools, "", "An event loop is stuck or overloaded")
		f.addFact("The pools are incomplete: %s.", c.LoopsError)
		f.addStep("Read SHOW LOOPS and Fencepost's log, and check the load of this machine.")
	}
	if c.FleetError != "" {
		c.addFinding(UrgencyDegraded, SectionFleet, "", "The part of Fencepost that tracks the fleet does not answer").addStep("Read Fencepost's log.")
	}
	for _, sh := range c.Shards {
		if sh.Row == nil {
			f := c.addFinding(UrgencyOutage, SectionShards, sh.Name, "Shard "+sh.Name+" does not answer")
			f.addFact("The part of Fencepost that tracks this shard did not answer in time, so its state is unknown.")
			f.addStep("Read Fencepost's log.")
		}
	}
}

func findDraining(c *ruleRun) {
	if c.drainsWithoutReplacement() { // Any other drain is routine, and findShutdowns reports it.
		f := c.addFinding(UrgencyClientsWait, SectionHolders, "", "This process is draining")
		if c.ServesAlone {
			f.Urgency = UrgencyInformational
			f.addFact("No other process is ready, so it serves all clients until the work that is under way is done.")
		}
		f.isSeenByAllMembers = true
		f.addStep("Wait for it to end, which can take drain_linger and drain_timeout. On its Unix socket, SHOW CLIENTS lists who is still connected.")
	}
}

func findSuspension(c *ruleRun) {
	if c.IsSuspended {
		f := c.addFinding(UrgencyClientsWait, SectionPools, "", "This process is suspended, so all its clients wait")
		f.addStep("Find out who ran SUSPEND, because maintenance may be under way. When it is over, RESUME lets the clients go on.")
	}
}

// howToReachConsole returns instructions for opening the admin console. They use fencepost console, because the container image has no
// psql. The command includes the address, because the default settings file may belong to another process. It names none of admin_users,
// because the status page may be readable without a password.
func howToReachConsole(c introspect.ConsoleAddress, whichAndWhere string) string {
	// The arguments of ACKNOWLEDGE and ACCEPT have single quotes, which must survive the shell.
	const advice = `To send a COMMAND to %s, %s: fencepost console -d 'host=%s port=%d user=%s' "COMMAND"`
	if strings.HasPrefix(c.SocketDir, "/") { // The command cannot reach an abstract socket.
		return fmt.Sprintf(advice, whichAndWhere, "as the system user that runs Fencepost", c.SocketDir, c.Port, "fencepost")
	}
	return fmt.Sprintf(advice, whichAndWhere, "with a USER from admin_users and its password in PGPASSWORD", cmp.Or(c.Host, "localhost"), c.Port, "USER")
}

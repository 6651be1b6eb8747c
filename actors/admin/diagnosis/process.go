package diagnosis

import (
	"cmp"
	"fmt"
	"strings"

	"fencepost/actors/admin/survey"
)

// findSilentParts adds the actors that have not answered the survey.
func findSilentParts(c *check) {
	if c.IsDraining { // At the end of a shutdown, the actors stop before the status page does.
		return
	}
	if c.LoopsError != "" {
		f := c.add(ClientsWait, AboutPools, "", "An event loop is stuck or overloaded")
		f.fact("The pools are incomplete: %s.", c.LoopsError)
		f.step("Read SHOW LOOPS and Fencepost's log, and check the load of this machine.")
	}
	if c.FleetError != "" {
		c.add(Degraded, AboutFleet, "", "The part of Fencepost that tracks the fleet does not answer").step("Read Fencepost's log.")
	}
	for _, sh := range c.Shards {
		if sh.Row == nil {
			f := c.add(Outage, AboutShards, sh.Name, "Shard "+sh.Name+" does not answer")
			f.fact("The part of Fencepost that tracks this shard did not answer in time, so its state is unknown.")
			f.step("Read Fencepost's log.")
		}
	}
}

func findDraining(c *check) {
	if c.stopsWithoutStandIn() { // Otherwise it is routine, which findShutdowns reports.
		f := c.add(ClientsWait, AboutHolders, "", "This process is draining")
		if c.ServesAlone {
			f.Urgency = Planned
			f.fact("No other process is ready, so it serves all clients until the work that is under way is done.")
		}
		f.isSeenByAll = true
		f.step("Wait for it to end, which can take drain_linger and drain_timeout. On its Unix socket, SHOW CLIENTS lists who is still connected.")
	}
}

func findSuspension(c *check) {
	if c.IsSuspended {
		f := c.add(ClientsWait, AboutPools, "", "This process is suspended, so all its clients wait")
		f.step("Find out who ran SUSPEND, because maintenance may be under way. When it is over, RESUME lets the clients go on.")
	}
}

// howToReachConsole gives a command that needs no psql, which the image lacks. The command has the address, because the default
// settings file may be that of another process. It names none of admin_users, because the status page may need no password.
func howToReachConsole(c survey.Console, whichAndWhere string) string {
	// The arguments of ACKNOWLEDGE and ACCEPT have single quotes, which must survive the shell.
	const advice = `To send a COMMAND to %s, %s: fencepost console -d 'host=%s port=%d user=%s' "COMMAND"`
	if strings.HasPrefix(c.SocketDir, "/") { // The command cannot reach an abstract socket.
		return fmt.Sprintf(advice, whichAndWhere, "as the system user that runs Fencepost", c.SocketDir, c.Port, "fencepost")
	}
	return fmt.Sprintf(advice, whichAndWhere, "with a USER from admin_users and its password in PGPASSWORD", cmp.Or(c.Host, "localhost"), c.Port, "USER")
}

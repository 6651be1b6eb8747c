package demo

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"fencepost/soak/rig/product"
)

// share follows SHOW READS of all members. A read cannot ask where it runs: the question would keep it on the primary.
type share struct {
	consoles        []*product.Console
	all, onStandbys int // at the last look
}

func (s *stage) newShare() *share {
	sh := &share{}
	for _, m := range s.members {
		sh.consoles = append(sh.consoles, &product.Console{Addr: fmt.Sprint("127.0.0.1:", m.port), User: adminUser, Password: s.adminPassword})
	}
	return sh
}

// since is the percentage of the reads since the last look that ran on standbys; "?" without reads, or if a member does not answer in time.
func (sh *share) since(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	all, onStandbys := 0, 0
	for _, c := range sh.consoles {
		rows, err := c.Run(ctx, "SHOW READS")
		if err != nil {
			return "?"
		}
		for _, r := range rows {
			reads, _ := strconv.Atoi(r["reads"])
			there, _ := strconv.Atoi(r["on_standby"])
			all, onStandbys = all+reads, onStandbys+there
		}
	}
	reads, there := all-sh.all, onStandbys-sh.onStandbys
	if sh.all, sh.onStandbys = all, onStandbys; reads <= 0 {
		return "?"
	}
	return strconv.Itoa(100 * there / reads)
}

func (sh *share) close() {
	for _, c := range sh.consoles {
		c.Close()
	}
}

package arm

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
)

// Said is what Fencepost's console said, each time it was something new.
type Said struct {
	At      time.Time // by when
	Floor   uint32    // the highest timeline that it has seen, 0 for none
	Elected string    // address of the primary, "" for none
}

// askEvery is how often the console is asked.
const askEvery = 50 * time.Millisecond

// watch asks Fencepost's console again and again, until Stop. Without an answer nothing was said.
func (r *Running) watch(c *product.Console) {
	var last Said
	r.ends = append(r.ends, c.Close, poll.Start(0, askEvery, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		row, _ := onlyShard(ctx, c)
		floor, err := strconv.ParseUint(row["floor"], 10, 32)
		s := Said{At: time.Now(), Floor: uint32(floor), Elected: strings.TrimPrefix(row["elected"], "NULL")}
		if err == nil && (last.At.IsZero() || s.Floor != last.Floor || s.Elected != last.Elected) {
			r.said.Add(s)
			last = s
		}
	}))
}

// onlyShard returns the row of SHOW SHARDS. The shard of a pgbouncer.ini is named after its hosts.
func onlyShard(ctx context.Context, c *product.Console) (product.Row, error) {
	rows, err := c.Run(ctx, "SHOW SHARDS")
	if err != nil {
		return nil, err
	}
	if len(rows) != 1 {
		return nil, fmt.Errorf("SHOW SHARDS has %d rows", len(rows))
	}
	return rows[0], nil
}

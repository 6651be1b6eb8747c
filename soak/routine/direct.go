package routine

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
)

// deliveryLimit is how long a notification may be on its way.
const deliveryLimit = 2 * time.Second

// directClient writes on the primary without a pooler, and is the yardstick for the gaps of all other clients. Each write also
// notifies the listeners, because no step makes its outcome unknown. The notifications are numbered from 1.
type directClient struct {
	*client
	record  *record
	begun   atomic.Int64 // the last notification that may have been sent
	overdue atomic.Int64 // how many were committed more than deliveryLimit ago

	mu   sync.Mutex // guards conn; the operator holds it while there is no primary
	conn *pgx.Conn
}

func (l *lab) startDirectClient(ctx context.Context) {
	l.direct = &directClient{
		client: l.record.addClient("direct client", route{name: "no pooler"}, true),
		record: l.record,
		conn:   try.Get(l.cluster.Primary().Connect(ctx, mainDatabase)),
	}
	l.load.Go(func() { l.direct.run(ctx) })
}

func (d *directClient) run(ctx context.Context) {
	defer d.hangUp()
	for ctx.Err() == nil {
		if err := d.write(ctx); err != nil {
			d.record.addTrouble(fmt.Errorf("write of the direct client: %w", err))
			return
		}
		d.record.addDirectWrite()
		d.record.addRequest(d.client, nil)
		d.turns.Add(1)
		time.AfterFunc(deliveryLimit, func() { d.overdue.Add(1) })
		pause(ctx, workerPause)
	}
}

func (d *directClient) write(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	key := d.record.book.Begin(0, d.number, 1)
	d.record.book.Set(key, ledger.Unknown)
	notification := d.begun.Add(1)
	_, err := d.conn.Exec(ctx, fmt.Sprintf("INSERT INTO ledger (client, n) VALUES (%d, %d); NOTIFY news, '%d'", key.Client, key.N, notification))
	if err == nil {
		d.record.book.Set(key, ledger.Present)
	}
	return err
}

// moveTo writes nothing while promote runs, and then goes on at the new primary.
func (d *directClient) moveTo(ctx context.Context, primary *pgcluster.Node, promote func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	pgcluster.HangUp(d.conn)
	promote()
	d.conn = try.Get(primary.Connect(ctx, mainDatabase))
}

func (d *directClient) hangUp() {
	d.mu.Lock()
	defer d.mu.Unlock()
	pgcluster.HangUp(d.conn)
}

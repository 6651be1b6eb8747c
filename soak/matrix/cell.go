package matrix

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"fencepost/soak/ledger"
	"fencepost/soak/matrix/arm"
	"fencepost/soak/matrix/client"
	"fencepost/soak/matrix/verdict"
	"fencepost/soak/matrix/world"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// servedLimit bounds the wait for all clients to be served before the event.
const servedLimit = 20 * time.Second

// dialLimit bounds a client's connect to one host.
const dialLimit = 2 * time.Second

// cell plays one event and keeps the result. An error says that the world or the arm is of no more use.
func (p *pass) cell(ctx context.Context, repeat int) error {
	ctx, cancel := context.WithTimeout(ctx, cellLimit)
	defer cancel()
	c := &Cell{Arm: p.name, Event: p.event.Name, Repeat: repeat, Began: time.Now().UTC().Truncate(time.Millisecond)}
	began := time.Now()
	p.progress.begin(c)
	err := p.play(ctx, c)
	c.Seconds = time.Since(began).Round(time.Millisecond).Seconds()
	if errors.Is(ctx.Err(), context.Canceled) { // interrupted: nothing is known
		return ctx.Err()
	}
	if err != nil {
		c.Error = err.Error()
	}
	p.report.put(c)
	p.progress.end(c)
	if c.suspicious(p.report.Settings) {
		err = errors.Join(err, p.keepLogs(c))
	}
	return errors.Join(err, p.store.save(p.report))
}

func (p *pass) play(ctx context.Context, c *Cell) (err error) {
	defer try.Catch(&err)
	try.To(p.startArm(ctx))
	try.To(p.w.Primary().Node.ExecIn(ctx, database, "TRUNCATE ledger"))
	commitsBefore := try.Get(p.arm.Commits(ctx))
	began, limit := time.Now(), p.o.limit(c.Event)
	crew := client.Start(client.Options{Connect: p.arm.Connect, Clients: p.o.Clients, Seed: p.o.Seed + uint64(c.Repeat)<<32, Began: began,
		Think: p.o.Think, Backoff: p.o.Backoff, Limit: limit, Dial: dialLimit, HalfInAutocommit: p.o.InFlight, ChecksHealth: p.o.InFlight,
		AtFencepost: arm.IsFencepost(p.name)})
	watched := p.progress.watch(c, crew, p.w)
	occurrence, forgot, err := p.happen(ctx, crew)
	watched()
	h := crew.Stop(limit / 2)
	try.To(err)
	try.To(p.arm.Alive())
	c.Commits = try.Get(p.arm.Commits(ctx)).Since(commitsBefore)
	writer := p.w.Primary()
	found, err := readLedger(ctx, writer)
	if err != nil {
		return fmt.Errorf("read the ledger: %w", err)
	}
	v := view{began: began, ended: time.Now(), occurrence: occurrence, forgot: forgot, world: p.w}
	t := v.truth()
	h.PerClient = p.arm.PerClient
	v.said(p.arm.Said(), h)
	c.Old, c.New, c.Rate, c.Steps, c.Elections = occurrence.Old, occurrence.New, v.rate(), v.marks(), v.elections
	c.Result = verdict.Judge(h, t, found)
	if c.Repeat == 1 || c.suspicious(p.report.Settings) {
		return figures.Save(p.store.dir, filepath.Join("accounts", c.name()+".json"), try.Get(json.Marshal(account{c.Steps, t, h})))
	}
	return nil
}

// happen waits until the clients are served, has the event happen, and gives them time to recover.
func (p *pass) happen(ctx context.Context, crew *client.Crew) (o world.Occurrence, forgot []time.Time, err error) {
	defer try.Catch(&err)
	try.To(p.served(ctx, crew))
	try.To(poll.For(ctx, p.o.Before))
	o = try.Get(p.event.Run(ctx, p.w))
	if o.Name == world.KindPromoteCopy { // whoever withdraws a promoted copy says so
		forgot = append(forgot, time.Now())
		try.To(p.arm.Forget(ctx))
	}
	return o, forgot, poll.For(ctx, p.o.After)
}

// served waits until there were as many transactions as there are clients, twice over.
func (p *pass) served(ctx context.Context, crew *client.Crew) error {
	served := func() (bool, error) { return crew.Counts().Acked >= 2*int64(p.o.Clients), nil }
	if err := poll.Within(ctx, servedLimit, 20*time.Millisecond, served); err != nil {
		return fmt.Errorf("clients are not served before the event: %+v: %w", crew.Counts(), err)
	}
	return nil
}

func readLedger(ctx context.Context, s *world.Server) (_ ledger.Found, err error) {
	defer try.Catch(&err)
	conn := try.Get(s.Node.Connect(ctx, database))
	defer conn.Close(ctx)
	found := ledger.Found{}
	return found, found.Read(ctx, conn, 0, ledger.TableQuery)
}

// keepLogs copies what the arm has printed.
func (p *pass) keepLogs(c *Cell) (err error) {
	defer try.Catch(&err)
	if p.arm == nil {
		return nil
	}
	for _, file := range p.arm.Logs() {
		b := try.Get(os.ReadFile(file))
		try.To(figures.Save(p.store.dir, filepath.Join("logs", c.name()+"-"+filepath.Base(file)), b))
	}
	return nil
}

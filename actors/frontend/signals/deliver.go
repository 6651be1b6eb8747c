package signals

import (
	"cmp"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/relay"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// answerLimit is how long a caller waits for the target's answer.
const answerLimit = cluster.CancelWait

// outcome is what has become of a call. If it has neither a target nor an error, nothing was done and the server gets the statement.
type outcome struct {
	// target is the cancelkey.Result.Client of the one client that has the ID.
	target uint64
	err    *pgerr.Error
	// isForeign says that no client has the ID, and isLate that the call's timeout has expired.
	isForeign, isLate bool
}

// deliver finds the target of a call, checks the permission, and acts. check may block. then runs on the loop, unless isWanted has
// become false. A caller that has given up before the last step has no effect.
func (c *caller) deliver(call *call, check func() permission, isWanted func() bool, then func(outcome) relay.Response) {
	signal := cancelkey.Signal{Verb: cancelkey.Find, ID: call.id, Owner: c.session.Owner(c.Client)}
	loginOID := c.session.Identity.Value().UserOID
	find := func() outcome {
		found := outcomeOf(c.send(signal, answerLimit), call.id)
		if found.target == 0 {
			return found
		}
		switch p := check(); {
		case !p.canJudge(call):
			return outcome{}
		case !p.allows(call, loginOID):
			return outcome{err: pgerr.SignalDenied(call.id)}
		}
		return found
	}
	finish := func(o outcome) relay.Response {
		if !isWanted() {
			return relay.Response{}
		}
		return then(o)
	}
	c.inBackground(find, func(found outcome) relay.Response {
		if found.target == 0 || !isWanted() {
			return finish(found)
		}
		signal.Client = found.target
		c.inBackground(func() outcome { return c.act(call, signal) }, finish)
		return relay.Response{}
	})
}

// act blocks until the target has answered.
func (c *caller) act(call *call, signal cancelkey.Signal) outcome {
	signal.Verb = cancelkey.Cancel
	if call.Terminates {
		signal.Verb = cancelkey.Terminate
	}
	result := c.send(signal, cmp.Or(call.timeout, answerLimit))
	if call.timeout > 0 && result.Facts&cancelkey.Unconfirmed != 0 {
		return outcome{target: signal.Client, isLate: true}
	}
	return outcomeOf(result, call.id)
}

// send blocks for limit at most. It reads only what never changes in a client.
func (c *caller) send(signal cancelkey.Signal, limit time.Duration) cancelkey.Result {
	answer := make(chan cancelkey.Result, 1)
	c.Root.Send(c.Deps.Cancel, &cancelkey.SignalRequest{Signal: signal, Answer: func(r cancelkey.Result) { answer <- r }})
	select {
	case result := <-answer:
		return result
	case <-time.After(limit):
		return cancelkey.Result{Facts: cancelkey.Unconfirmed}
	}
}

func outcomeOf(r cancelkey.Result, id uint32) outcome {
	switch {
	case r.Facts == 0:
		return outcome{isForeign: true}
	case r.Facts == cancelkey.Done:
		return outcome{target: r.Client}
	case r.Facts&cancelkey.Shared != 0:
		return outcome{err: pgerr.SignalAmbiguous(id)}
	case r.Facts&cancelkey.Denied != 0:
		return outcome{err: pgerr.SignalDenied(id)}
	}
	return outcome{err: pgerr.SignalUnconfirmed(id)}
}

// appendResult appends the row of a call that was carried out, after its warning if it has one.
func (c *call) appendResult(out []byte, o outcome) []byte {
	yes, no := "t", "f"
	if c.format == pgtype.BinaryFormatCode {
		yes, no = "\x01", "\x00"
	}
	if o.isLate {
		return wire.AppendDataRow(wire.AppendWarning(out, pgerr.NotTerminatedInTime(c.id)), []string{no})
	}
	return wire.AppendDataRow(out, []string{yes})
}

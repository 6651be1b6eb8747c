package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster/evidence"
	"fencepost/cluster/roll"
)

// This file writes off the members whose marks the servers no longer show, by the rules of roll.Search.

// The marks are listed often while a member is missing, and seldom while the only question is whether a mark comes back.
const (
	lookPeriod     = time.Second
	idleLookPeriod = 5 * time.Second
)

// announceMarking tells the others whether the absence of this member's mark would mean anything.
func (f *fleet) announceMarking() {
	isMarked := !f.cfg.HasUnmonitoredHosts
	for _, subs := range f.subscribers {
		isMarked = isMarked && !slices.ContainsFunc(subs, func(s *subscriber) bool { return s.lacksMark })
	}
	if isMarked != f.meta.IsMarked {
		f.meta.IsMarked = isMarked
		f.announce()
	}
}

func (f *fleet) setMarking(msg *SetMarking) {
	for _, s := range f.subscribers[msg.Shard] {
		s.lacksMark = msg.LacksMark
	}
	f.announceMarking()
}

// sought returns the entries of the runs that are missing or written off, if their marks can tell.
func (f *fleet) sought() (entries []roll.Entry) {
	f.store.withRoll(func(r *roll.Roll) { entries = r.Copy().Entries })
	return slices.DeleteFunc(entries, func(e roll.Entry) bool { return e.Marking != roll.Marked || f.isInContact(e.Boot) })
}

// lookForMarks is called at each tick. It costs the servers nothing while no run is sought.
func (f *fleet) lookForMarks(ctx actor.Context, now time.Time) {
	var runs []roll.Sought
	period := idleLookPeriod
	for _, e := range f.sought() {
		run := roll.Sought{Boot: e.Boot}
		if m := f.roster.byBoot[e.Boot]; m != nil {
			run.Heard = m.heard
		}
		runs = append(runs, run)
		if !e.HasLeft() {
			period = lookPeriod
		}
	}
	missing, unknown := f.absent()
	f.search.Seek(now, runs, 1+len(f.roster.reached()) > len(missing)+unknown)
	if len(runs) == 0 || now.Sub(f.lookedAt) < period {
		return
	}
	f.lookedAt = now
	for _, subs := range f.subscribers {
		for _, s := range subs {
			ctx.Send(s.to, &LookForMarks{})
		}
	}
}

// showsMark reports whether a missing run is known to be still running. It overlooks a few looks that have failed.
func (f *fleet) showsMark(now time.Time, boot evidence.Boot) bool {
	return now.Sub(f.search.SeenAt(boot)) < 5*lookPeriod
}

func (f *fleet) marksSeen(now time.Time, look roll.Look) {
	f.search.Note(look)
	shards := slices.Collect(maps.Keys(f.subscribers))
	isChanged := false
	for _, e := range f.sought() {
		switch {
		case e.HasLeft() && f.search.SeenAt(e.Boot).After(e.At):
			f.store.withRoll(func(r *roll.Roll) { r.Recall(now, e.Boot) })
			f.cfg.Log.Info().Str("member", e.Name).Stringer("addr", e.Addr).Stringer("state", Dead).
				Str("reason", "it is connected to a server again").Msg("fleet: member gone")
			isChanged = true
		case !e.HasLeft() && f.search.HasEnded(e, shards):
			f.store.withRoll(func(r *roll.Roll) { r.WriteOff(now, e.Boot) })
			f.cfg.Log.Info().Str("member", e.Name).Str("reason", "it has no connection to the servers").Msg("fleet: member dismissed")
			isChanged = true
		case !e.HasLeft() && f.showsMark(now, e.Boot):
			f.store.withRoll(func(r *roll.Roll) { r.Keep(now, e.Boot) })
		}
	}
	if isChanged {
		f.sendAnnex(f.store.annex(now), f.roster.others()...)
	}
}

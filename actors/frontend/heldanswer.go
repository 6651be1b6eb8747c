package frontend

import (
	"fencepost/actors/barrier"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
)

// This file is the session's side of a standby's answer that waits for the primary (standby/confirm.go).

// ConfirmsAnswers implements backend.StandbyClient.
func (f *Frontend) ConfirmsAnswers() bool {
	return f.phase == phase.Active && f.lease.standby.NeedsConfirmation() && !f.isBetweenRequests()
}

// AnswerHeld implements backend.StandbyClient.
func (f *Frontend) AnswerHeld() {
	f.lease.standby.BeginHold()
	f.requestConfirmation()
}

func (f *Frontend) requestConfirmation() {
	f.lease.standby.RequestConfirmation(f.canReplaceHeldAnswer(), f.Now().Sub(f.requested))
}

func (f *Frontend) holdsAnswer() bool { return f.lease != nil && f.lease.standby.HeldFor() != nil }

func (f *Frontend) canReplaceHeldAnswer() bool { return !f.terminated && f.canFallBack() }

// confirmed takes the barrier's verdict on a held answer.
func (f *Frontend) confirmed(m *barrier.Confirmed) {
	l := f.lease
	switch {
	case l == nil || l.standby.HeldFor() != m.Of:
	case m.Why == 0:
		l.standby.PassAnswer()
	case l.Journal.Cancelled(): // the cancel has reached the standby too late
		f.cancelHeldAnswer()
	case f.canReplaceHeldAnswer():
		f.fallBack(m.Why, f.abandonHeldAnswer())
	case l.standby.MayYetBeConfirmed(m.Why):
		f.requestConfirmation()
	default:
		f.failHeldAnswer(pgerr.ReadNotConfirmed())
	}
}

// cancelHeldAnswer fails the request as a cancel would. The standby cannot do that, because it may have finished.
func (f *Frontend) cancelHeldAnswer() {
	f.lease.Journal.NoteCancel()
	if f.canReplaceHeldAnswer() {
		f.fallBack(reads.Hidden, f.abandonHeldAnswer())
		return
	}
	f.failHeldAnswer(pgerr.Canceled())
}

// abandonHeldAnswer returns the condition in which the connection goes back. Its cleaning drops the answer, and cancels a long one.
func (f *Frontend) abandonHeldAnswer() pool.Condition {
	f.checkin.Cancel = true
	if !f.scanner.AtBoundary() {
		return pool.Broken
	}
	return f.lease.ConditionWithoutInspection()
}

// failHeldAnswer fails the client's request with e. The session goes on, unless the client has sent Terminate or has half a message.
func (f *Frontend) failHeldAnswer(e *pgerr.Error) {
	if f.terminated || f.midAnswer {
		f.giveBack(f.abandonHeldAnswer())
		f.fail(e)
		return
	}
	f.failStandbyRead(e)
}

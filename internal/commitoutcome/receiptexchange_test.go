package commitoutcome

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	"fencepost/test/kit/script"
)

// clientPlayer joins a TxnTracker and an ReceiptExchange as the relay does.
type clientPlayer struct {
	follower   TxnTracker
	exchange   ReceiptExchange
	unanswered int
	options    ExchangeOptions
}

func playClient(command *script.Words, lines string) string {
	p := clientPlayer{options: ExchangeOptions{IsReceiptPrepared: command.Has("prepared"), FollowsUnsyncedMessages: command.Has("prelude")}}
	p.follower.BeginRequest(wire.TxIdle)
	return new(script.Clock).Lines(command, lines, 0, p.play)
}

func (p *clientPlayer) play(w *script.Words) []string {
	words := w.All()
	text := []byte(strings.Join(words, " "))
	statement := describe(text)
	switch w.Verb {
	case "query":
		return p.send(p.follower.OnQuery(statement, append(text, 0)), wire.AppendQuery(nil, string(text)))
	case "execute":
		p.follower.OnBind(nil, statement, text)
		p.unanswered++
		return p.send(p.follower.OnExecute(nil), wire.AppendMessages(nil, &pgproto3.Execute{}))
	case "sync":
		return p.send(p.follower.OnSync(), syncMessage)
	case "flush":
		p.follower.Flush()
		return nil
	case "slow-client":
		return []string{"to server: " + spell(p.exchange.ReleaseCommitEarly())}
	case "ready":
		p.rest(text[0])
		return nil
	}
	return p.answer(words)
}

func (p *clientPlayer) rest(status byte) {
	p.unanswered = 0
	p.follower.BeginRequest(status)
}

func (p *clientPlayer) send(form ReceiptPlacement, message []byte) []string {
	p.unanswered++
	if form == NoExchange {
		return nil
	}
	p.options.HoldsAnswers = !p.follower.ClientMayAwaitFlush()
	out := p.exchange.Begin(nil, form, message, p.options)
	p.exchange.SetPendingAnswers(p.unanswered)
	return []string{"to server: " + spell(out)}
}

// answer takes messages such as C:INSERT_0_1, which stands for a type and a body.
func (p *clientPlayer) answer(words []string) (lines []string) {
	var toServer []byte
	var last wire.Message
	for _, word := range words {
		last = serverMessage(word)
		toServer = append(toServer, p.exchange.HandleServerMessage(last)...)
	}
	if len(toServer) > 0 {
		lines = append(lines, fmt.Sprintf("to server: %s (may commit: %t)", spell(toServer), p.exchange.CommitWasSent()))
	}
	if due := p.exchange.TakeClientAnswers(); len(due) > 0 {
		lines = append(lines, "to client: "+spell(due))
	}
	if !p.exchange.InProgress() {
		p.follower.OnExchangeEnd(&p.exchange)
		if last.Type == wire.MsgReadyForQuery {
			p.rest(last.Body[0])
		}
	}
	return lines
}

func serverMessage(word string) wire.Message {
	_, body, _ := strings.Cut(word, ":")
	whole := append([]byte{word[0], 0, 0, 0, byte(4 + len(body))}, body...)
	switch {
	case word == "receipt":
		whole = wire.AppendDataRow(nil, []string{"700", "1/A0", "0", "on"})
	case word[0] == wire.MsgCommandComplete:
		whole = wire.AppendCommandComplete(nil, strings.ReplaceAll(body, "_", " "))
	}
	return wire.Message{Type: whole[0], Body: whole[wire.HeaderSize:], Whole: whole}
}

func spell(p []byte) string {
	p = bytes.ReplaceAll(p, timeoutsAndReceipt[KeepalivesAndUserTimeout].request, wire.AppendQuery(nil, "limits;receipt"))
	p = bytes.ReplaceAll(p, runOnce(timeoutsName, KeepalivesAndUserTimeout.SetLocalQuery()), wire.AppendMessages(nil, &pgproto3.Execute{Portal: "limits"}))
	p = bytes.ReplaceAll(p, runPrepared(timeoutsName), wire.AppendMessages(nil, &pgproto3.Execute{Portal: "limits"}))
	p = bytes.ReplaceAll(p, unpreparedReceipt.request, wire.AppendQuery(nil, "receipt"))
	p = bytes.ReplaceAll(p, unpreparedReceipt.batch, wire.AppendMessages(nil, &pgproto3.Execute{Portal: "receipt"}))
	p = bytes.ReplaceAll(p, runReceipt, wire.AppendMessages(nil, &pgproto3.Execute{Portal: "prepared"}))
	p = bytes.ReplaceAll(p, afterParseOfQuery, wire.AppendMessages(nil, &pgproto3.Execute{}))
	p = bytes.ReplaceAll(p, beginWithoutSync, wire.AppendMessages(nil, &pgproto3.Execute{Portal: "BEGIN"}))
	var words []string
	for m := range wire.Messages(p) {
		body := strings.ReplaceAll(strings.Trim(string(m.Body), "\x00"), " ", "_")
		words = append(words, strings.TrimSuffix(string(m.Type)+":"+body, ":"))
	}
	return strings.Join(words, " ")
}

func TestLongNoticeAtCommitIsPassedOn(t *testing.T) {
	var x ReceiptExchange
	x.Begin(nil, HoldCommitQuery, commitQuery, ExchangeOptions{HoldsAnswers: true})
	x.HandleServerMessage(serverMessage("Z:T"))
	beginning := serverMessage("N:long")
	x.HandleServerMessage(beginning)
	if !x.StopHoldingForLongMessage(beginning) || !bytes.Equal(x.TakeClientAnswers(), beginning.Whole) {
		t.Error("the beginning of the notice is not due")
	}
}

func TestExchangeDoesNotAllocate(t *testing.T) {
	var answers []wire.Message
	for word := range strings.FieldsSeq("1 2 3 T D:row C:INSERT_0_1 2 C:SELECT_0 3 2 receipt C:SELECT_1 3 Z:I") {
		answers = append(answers, serverMessage(word))
	}
	query := wire.AppendQuery(nil, "insert into t values (1) returning a")
	var x ReceiptExchange
	var out []byte
	allocations := testing.AllocsPerRun(100, func() {
		out = x.Begin(out[:0], QueryAsExtended, query, ExchangeOptions{HoldsAnswers: true, IsReceiptPrepared: true})
		for _, m := range answers {
			x.HandleServerMessage(m)
		}
		x.TakeClientAnswers()
	})
	receipt, _ := x.Receipt()
	if want := (Receipt{XID: 700, InsertLSN: 1<<32 | 0xA0, SyncLevel: LevelOn, FollowsRowChange: true}); receipt != want || allocations != 0 {
		t.Errorf("%+v with %v allocations", receipt, allocations)
	}
}

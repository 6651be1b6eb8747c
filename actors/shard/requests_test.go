package shard_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/actors/shard"
	"fencepost/actors/shard/source"
)

// everyRequest has a value of each message that others send to a shard's actor.
func everyRequest() []any {
	return []any{
		&shard.Connected{Host: hostA}, &shard.Observed{}, &shard.HostLost{Host: hostA}, &shard.ConnectFailed{Host: hostA}, &shard.Hinted{Host: hostA},
		&shard.Promoted{Host: hostA}, &shard.Waiting{}, &shard.Wake{}, &shard.DescribeShard{}, &shard.Configure{Settings: settings(hostA)},
		&shard.Learn{}, &shard.Forget{}, &shard.MergeLostCommits{}, &shard.Accept{}, &shard.PauseWrites{ID: "order"}, &shard.ResumeWrites{ID: "order"},
		&shard.DescribeLogin{}, &source.Named{},
	}
}

func TestEveryRequestIsListed(t *testing.T) {
	known := []string{"ViewPublished", "Accepted", "PauseState"} // The actor sends these.
	for _, request := range everyRequest() {
		known = append(known, reflect.TypeOf(request).Elem().Name())
	}
	file, err := parser.ParseFile(token.NewFileSet(), "messages.go", nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		if message, ok := node.(*ast.TypeSpec); ok && message.Name.IsExported() && !slices.Contains(known, message.Name.Name) {
			t.Errorf("everyRequest lacks %s", message.Name)
		}
	}
}

func TestBothActorsAnswerEveryRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for kind, handle := range map[string]*shard.Shard{"roles": shard.NewShard("main"), "the role any": shard.NewStatic("main", hostA)} {
			p := newPlace(t, settings(hostA))
			p.shard, p.cfg.Shard = handle, handle
			p.open()
			for _, request := range everyRequest() {
				if !isAnswered(p, request) {
					t.Errorf("a shard with %s does not answer %T", kind, request)
				}
			}
			for _, line := range p.log.with("shard: unhandled message") {
				t.Errorf("a shard with %s does not handle %s", kind, line["message_type"])
			}
			p.close()
		}
		time.Sleep(2 * time.Second) // The runtime throttles dead letters.
	})
}

// isResponding sends a request. It is also true for one without a field Reply, which expects no answer.
func isAnswered(p *place, request any) bool {
	field := reflect.ValueOf(request).Elem().FieldByName("Reply")
	if !field.IsValid() {
		p.send(request)
		return true
	}
	reply := reflect.MakeChan(reflect.ChanOf(reflect.BothDir, field.Type().Elem()), 1)
	field.Set(reply)
	p.send(request)
	return reply.Len() == 1
}

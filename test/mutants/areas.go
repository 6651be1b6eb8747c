package main

// area is the code that keeps one promise. Its files are patterns for fs.Glob, and tests among them are ignored.
type area struct {
	name  string
	files []string
}

// areas has the ten invariants of ARCHITECTURE.md in their order, and then the two parts that decide who may log in.
var areas = []area{
	{"event loops do not block", []string{
		"internal/eventloop/handshake.go", "internal/eventloop/loop.go", "internal/eventloop/mailbox.go", "internal/eventloop/turn.go",
		"actors/backend/dial.go",
	}},
	{"bytes pass no mailbox", []string{
		"internal/eventloop/conn_read.go", "internal/eventloop/conn_write.go", "actors/backend/stream.go", "actors/frontend/serveranswers.go",
		"actors/frontend/relay.go",
	}},
	{"one holder at a time", []string{
		"actors/backend/cleanup/*.go", "actors/backend/holder.go", "actors/backend/serversession/*.go", "actors/frontend/inspect.go",
		"actors/frontend/lease.go", "actors/frontend/aftertransaction.go", "actors/frontend/maysessionend.go", "actors/frontend/relay/sessioneffects.go",
		"actors/frontend/relay/lease.go", "actors/lane/leases.go", "actors/lane/pool/step.go",
	}},
	{"a write needs a proof", []string{
		"actors/backend/fence.go", "actors/backend/identify.go", "actors/lane/fencing.go", "actors/lane/grant/*.go",
	}},
	{"a doubt takes effect at once", []string{
		"actors/backend/backend.go", "actors/lane/doubts.go", "actors/shard/shard.go",
	}},
	{"the floor does not sink", []string{
		"actors/shard/election/decide.go", "actors/shard/election/floor.go", "actors/shard/election/mergerecord.go", "actors/shard/statefileio.go",
		"actors/shard/propagaterecordfacts.go", "actors/shard/statefile/statefile.go",
	}},
	{"no commit is sent twice", []string{
		"actors/frontend/failover.go", "actors/frontend/failover/*.go", "actors/frontend/loss.go",
		"internal/commitoutcome/verdict.go", "internal/replay/*.go",
	}},
	{"a cancel stays with its client", []string{
		"actors/backend/cancel.go", "actors/backend/canceldial.go", "actors/backend/cancelsender.go",
		"actors/backend/cancellease/*.go", "actors/frontend/cancel.go", "actors/frontend/cancelkey/keyformat.go",
		"actors/frontend/cancelkey/registry.go",
	}},
	{"one reader in each direction", []string{
		"internal/conversation/*.go", "internal/request/message.go", "internal/request/reader.go", "internal/request/request.go",
	}},
	{"a panic stays with its owner", []string{
		"internal/guard/*.go", "internal/supervision/*.go",
	}},
	{"logins", []string{
		"actors/frontend/login.go", "actors/frontend/login/authenticate.go", "actors/frontend/login/login.go", "internal/auth/*.go",
	}},
	{"HBA rules", []string{
		"internal/auth/hba/*.go",
	}},
}

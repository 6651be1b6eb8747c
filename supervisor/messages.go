package supervisor

import "fencepost/actors/shard"

// Messages to the root of the tree, from a reload.
type (
	// spawnShard asks for an actor of a shard that is new in the settings. It is sent back when that exists.
	spawnShard struct{ shard *shard.Shard }
	// endShard asks for the end of one that is not in the settings any more. Nothing answers.
	endShard struct{ name string }
)

// yield tells the listener to leave the port. It answers with the number of connections that it still greets.
type yield struct{ greeting chan<- int }

// reopen tells the listener to listen again on the TCP addresses that it has left. Nothing answers.
type reopen struct{}

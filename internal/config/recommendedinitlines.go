package config

import "strings"

// These constants hold the settings that nearly everybody wants. They are not defaults, because they save no write and can hurt some
// applications. They are lines of TOML, which "fencepost init" writes. "fencepost example" mentions those for the process and for a shard.
const (
	// RecommendedProcessSettings belong in [fencepost].
	RecommendedProcessSettings = `# Keep quick transactions running when slow ones fill a pool.
quick_pool_size = 2
# At a shutdown, give open transactions, advisory locks and held cursors this long to finish.
drain_timeout = "60s"
`

	// RecommendedMemberSettings belong in [fencepost] if the process is a member of a fleet. The value of drain_linger is longer than
	// HikariCP's keepalive of two minutes.
	RecommendedMemberSettings = `# Before that, give applications' pools this long to move to the other members.
drain_linger = "150s"
# Close the port meanwhile, so that every driver tries another member. Cancel requests to that port are lost.
drain_close_port = true
`

	// RecommendedShardSettings belong in each [shards.NAME].
	RecommendedShardSettings = `# Standbys serve queries only if you set reads, or a client asks for one. Then skip a standby that lags more than this.
max_lag_time = "30s"
`
)

// recommendedAsComment lists the recommended settings in a TOML comment, without their explanations.
func recommendedAsComment() string {
	var comment strings.Builder
	for line := range strings.Lines("[fencepost]\n" + RecommendedProcessSettings + "[shards.main]\n" + RecommendedShardSettings) {
		if !strings.HasPrefix(line, "#") {
			comment.WriteString("#   " + line)
		}
	}
	return comment.String()
}

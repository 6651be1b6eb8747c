package supervisor

import (
	"github.com/rs/zerolog"

	"fencepost/internal/config"
	"fencepost/internal/textfile"
)

// warnOf logs what the settings allow and hardly anybody wants, and what this process cannot have of it.
func warnOf(log zerolog.Logger, cfg *config.Config, files *descriptors) {
	for _, w := range cfg.Warnings() {
		if w.Mistake {
			log.Error().Str("setting", w.Key).Str("at", w.Place(cfg.Path)).Str("rule", w.Rule).Msg("settings: mistake")
			continue
		}
		log.Warn().Str("setting", w.Key).Str("value", w.Value).Str("at", w.Place(cfg.Path)).Str("rule", w.Rule).Msg("settings: warning")
	}
	files.warn(log)
	if kept := textfile.RootCachedPaths(); len(kept) > 0 {
		log.Warn().Strs("files", kept).Str("hint", "To apply a change to one of them, restart Fencepost, or let its user read the file and reload.").
			Msg("files that only root can read stay as they were at the start")
	}
}

// warnOfFallback says why the event loops are not of the wanted kind, if there is a reason.
func warnOfFallback(log zerolog.Logger, wanted config.EventLoopKind, why error) {
	switch {
	case why == nil:
	case wanted == config.LoopAIO:
		log.Warn().Err(why).Str("hint", `It needs room in fs.aio-max-nr, and a seccomp profile that allows io_setup, io_submit and io_destroy. Or set event_loop = "auto".`).
			Msg("aio is not available: the event loops use epoll")
	default:
		log.Warn().Err(why).Str("hint", `It needs Linux 5.18, kernel.io_uring_disabled = 0, and a seccomp profile that allows io_uring_setup and io_uring_enter. Or set event_loop = "auto".`).
			Msg("io_uring is not available: the event loops use epoll")
	}
}

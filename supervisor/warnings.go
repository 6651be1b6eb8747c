package supervisor

import (
	"github.com/rs/zerolog"

	"fencepost/internal/config"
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
}

package main

import (
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"fencepost/internal/config"
)

func TestNoFormatLogsControls(t *testing.T) {
	t.Parallel()
	const controls = "\x1b\x7f\u009b\u202e\u2067"
	for _, format := range []config.LogFormat{config.LogJSON, config.LogConsole, config.LogPgBouncer} {
		var file strings.Builder
		s := &sink{format: newFormat(&config.Fencepost{LogFormat: format}, &logFile{}), to: &file}
		log := zerolog.New(s)
		log.Error().Str("function", "größe"+controls).Msg("a function is suspect")
		if got := file.String(); strings.ContainsAny(got, controls) || !strings.Contains(got, "größe") {
			t.Errorf("%s: %q", format, got)
		}
	}
}

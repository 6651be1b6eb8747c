package main

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/activation"
	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/rs/zerolog"

	"fencepost/internal/config"
	"fencepost/supervisor"
)

// notifySystemd reports the state of the process to systemd, if that started it (Type=notify).
func notifySystemd(log zerolog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		log.Warn().Err(err).Msg("systemd was not told")
	}
}

// watchdog tells systemd, if its unit has WatchdogSec, that the process is alive: as long as every event loop is.
func watchdog(s *supervisor.Fencepost, log zerolog.Logger) {
	limit, err := daemon.SdWatchdogEnabled(false)
	if err != nil || limit == 0 {
		return
	}
	for range time.Tick(limit / 3) {
		alive := true
		for _, l := range s.Loops() {
			alive = alive && time.Since(l.Stats().Heartbeat) < limit/3
		}
		if alive {
			notifySystemd(log, daemon.SdNotifyWatchdog)
		}
	}
}

// inherit returns the sockets of systemd's socket activation, or with reboot those of the running process.
func inherit(f *config.Fencepost, reboot bool, log zerolog.Logger) (in supervisor.Inherited, err error) {
	if os.Getenv(asSuccessor) != "" {
		return succeed(f, log)
	}
	in.Listeners, err = activation.Listeners()
	if in.Activated = len(in.Listeners) > 0; err == nil && !in.Activated && reboot {
		in, err = supervisor.TakeOver(f)
	}
	if err != nil {
		err = fmt.Errorf("take sockets over: %w", err)
	}
	return in, err
}

// succeed takes the place of a service's main process. systemd must know the new one before the old one ends, or it stops the service.
func succeed(f *config.Fencepost, log zerolog.Logger) (supervisor.Inherited, error) {
	syscall.CloseOnExec(readyPipe)
	in, err := supervisor.TakeOver(f)
	if err == nil && len(in.Listeners) == 0 {
		err = errors.New("the running process offers no sockets for this unix_socket_dir and listen_port: restart the service")
	}
	in.Serving = func() {
		notifySystemd(log, fmt.Sprint("MAINPID=", os.Getpid()))
		ready := os.NewFile(readyPipe, "ready")
		defer ready.Close()
		_, _ = ready.Write([]byte{1}) // the reload may have timed out
	}
	return in, err
}

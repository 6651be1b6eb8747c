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

// stoppingState asks systemd for as much time as the settings allow a shutdown, so that no unit has to repeat their sum. A longer
// TimeoutStopSec stays in force.
func stoppingState(f *config.Fencepost) string {
	const timeToExit = 30 * time.Second
	needed := f.DrainGrace + f.DrainLinger + f.DrainTimeout + timeToExit
	return fmt.Sprintf("%s\nEXTEND_TIMEOUT_USEC=%d", daemon.SdNotifyStopping, needed.Microseconds())
}

// leaveSystemd ends all reports, because another process is the service's main process now. Under NotifyAccess=all, STOPPING=1 from this
// one would stop the whole service, and WATCHDOG=1 would hide that the other one hangs.
func leaveSystemd() { _ = os.Unsetenv("NOTIFY_SOCKET") }

// watchdog tells systemd, if its unit has WatchdogSec, that the process is alive: as long as every event loop is.
func watchdog(s *supervisor.Fencepost, log zerolog.Logger) {
	limit, err := daemon.SdWatchdogEnabled(false)
	if err != nil || limit == 0 {
		return
	}
	// The first report is due at once: the interval of a successor began with its predecessor's last report.
	for tick := time.Tick(limit / 3); ; <-tick {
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
	if os.Getenv(envAsSuccessor) != "" {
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

// succeed takes the place of a service's main process. See startSuccessor.
func succeed(f *config.Fencepost, log zerolog.Logger) (supervisor.Inherited, error) {
	syscall.CloseOnExec(parentSocketFD)
	in, err := supervisor.TakeOver(f)
	if err == nil && len(in.Listeners) == 0 {
		err = errors.New("the running process offers no sockets for this unix_socket_dir and listen_port: restart the service")
	}
	in.Serving = notifyParentOfServing
	return in, err
}

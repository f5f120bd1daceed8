// Package systemd reports the state of a service to systemd, as sd_notify(3) describes. Its functions do nothing unless
// the environment has NOTIFY_SOCKET, which systemd sets for a unit with Type=notify.
package systemd

import (
	"log/slog"

	"github.com/coreos/go-systemd/v22/daemon"
)

// Ready reports that the service has started. Install all signal handlers first.
func Ready(logger *slog.Logger) { notify(logger, daemon.SdNotifyReady) }

// Stopping reports that the service is shutting down.
func Stopping(logger *slog.Logger) { notify(logger, daemon.SdNotifyStopping) }

func notify(logger *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		logger.Warn("cannot notify systemd; if the unit sets RestrictAddressFamilies, add AF_UNIX to it", "error", err)
	}
}

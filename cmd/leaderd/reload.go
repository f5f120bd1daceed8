package main

import (
	"context"
	"log/slog"
	"os"
)

// reload reads the configuration again whenever asked is, at each SIGHUP. What can change at work does, or none of it when
// anything in the file is wrong; the log names what takes a restart. Certificates and keys are taken up as their files change.
func (n *node) reload(ctx context.Context, asked <-chan os.Signal, path string, level *slog.LevelVar) {
	inForce := *n.config
	for {
		select {
		case <-ctx.Done():
			return
		case <-asked:
		}
		written, err := loadConfig(path)
		now := inForce
		if err == nil {
			now = inForce.Reloaded(written)
			err = n.front.gate.Authenticator.Set(accessOptions(&now, n.logger))
		}
		if err != nil {
			n.logger.Error("cannot reload the configuration; the previous one stays active", "error", err)
			continue
		}
		n.front.gate.Limiter.Set(accessLimits(&now))
		_ = level.UnmarshalText([]byte(now.Log.Level)) // it was checked
		n.logger.Info("configuration reloaded", "inForce", now.Changed(&inForce), "takeARestart", written.Changed(&now))
		inForce = now
	}
}

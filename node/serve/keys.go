package serve

import (
	"cmp"
	"context"
	"time"

	"tiercel/internal/data/mover"
	"tiercel/internal/env"
	"tiercel/internal/trust/keyring"
	"tiercel/messages"
	"tiercel/node/config"
	"tiercel/node/watch"
)

const keyCommandEvery = time.Minute

func keyringSource(cfg config.Server) keyring.Source {
	source := keyring.Source{
		File: cfg.Keyring, Command: cfg.KeyringCommand, DataDir: cfg.DataDir,
		// The keyring is rejected if one of these files is on a data disk, or if a node with authentication lacks the
		// default key, which wraps its secrets. In both cases a stolen disk would have credentials in clear.
		Secrets:      []string{cfg.AuthTokens, cfg.LinkSecrets, cfg.TLSKey, cfg.Hub.Upstream.TokenFile},
		NeedsDefault: cfg.Authenticates(),
	}
	for _, disk := range cfg.Disks {
		source.Disks = append(source.Disks, disk.Path)
	}
	return source
}

// hasKeyring reports whether secrets must be kept out of the data directory, or be encrypted there.
func (s *serving) hasKeyring() bool { return s.cfg.Keyring != "" || s.cfg.KeyringCommand != "" }

// openKeyring reads the keyring, and reads it again when its file changes and on SIGHUP.
func (s *serving) openKeyring() (err error) {
	sec := &s.secrets
	reload := func() (string, error) { return sec.keys.Reload() }
	if path := s.cfg.Keyring; path != "" {
		s.reloadOnChange(watch.Files(path), "keyring", path, reload)
	} else if s.cfg.KeyringCommand != "" {
		// A command has no file to watch. This handles SIGHUP, and repeatKeyCommand the periodic runs.
		s.reloadOnChange(watch.Files(), "keyring", "--keyring-command", reload)
	}
	sec.keys, err = keyring.Open(s.env, func() (keyring.Ring, error) {
		return keyringSource(s.cfg).Read(s.base, s.env)
	})
	return err
}

// repeatKeyCommand reloads the keyring from its command until ctx ends.
func (s *serving) repeatKeyCommand(ctx context.Context, e env.Env) error {
	for e.Sleep(ctx, keyCommandEvery) {
		if changes, err := s.secrets.keys.Reload(); changes != "" || err != nil {
			s.reportReload("keyring", "--keyring-command", changes, err)
		}
	}
	return nil
}

// ActivateKeys implements httpapi.Node.
func (s *serving) ActivateKeys(ctx context.Context) error { return s.secrets.keys.ActivateAll(ctx) }

// mover returns what tier moves and rewrites need of this node.
func (s *serving) mover() mover.Config {
	return mover.Config{
		Edge: s.client, Asker: s.node.Edge(), Repair: s.node.Local(messages.RepairPath),
		RetireKeys: func(ctx context.Context) error {
			// The sealing keys are wrapped with a version of the default key, too. Move them to the active one before
			// old versions are retired.
			rewrapErr := s.sealer.Rewrap(ctx)
			retireErr := s.secrets.keys.RetireUnused(ctx)
			return cmp.Or(rewrapErr, retireErr)
		},
	}
}

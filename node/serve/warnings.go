package serve

import (
	"context"
	"slices"

	"tiercel/cluster/warning"
	"tiercel/internal/env"
	"tiercel/messages"
)

// ownWarnings returns what /cluster/status of this node says about the node, with or without a master.
func (s *serving) ownWarnings() []*messages.Warning {
	node := string(s.data.Dir.Identity().NodeID)
	out := append(warning.Unprotected.Each(s.cfg.Warnings()...), warning.OnNode(node, s.fileWarnings())...)
	if s.node != nil { // nil early in the start, like identity
		out = append(out, warning.OnNode(node, warning.FormatMismatch.Each(s.node.FormatMismatches()...))...)
	}
	if s.identity != nil {
		out = append(out, s.identity.Warnings()...)
	}
	if m := s.secrets.managed; m != nil {
		// It warns while the cluster trusts an authority whose key a removed node had.
		out = append(out, m.Exposure()...)
	}
	return out
}

// fileWarnings returns the warnings about certificates, tokens, link secrets, keys, the index and the audit log. It
// may wait for a disk.
func (s *serving) fileWarnings() []*messages.Warning {
	out := warning.ReloadFailed.Each(s.secrets.peers.Warnings()...)
	out = append(out, s.secrets.keys.Warnings()...)
	out = append(out, s.secrets.tokens.Warnings()...)
	if s.tokenFileStale() {
		out = append(out, warning.ReloadFailed.Each("this node fails to reload its token file, and answers the "+
			"credentials of that file with 503; repair the file or its disk")...)
	}
	if m := s.secrets.managed; m != nil {
		out = append(out, m.Warnings()...)
	} else if c := s.secrets.certs; c != nil {
		out = append(out, c.Warnings()...)
	}
	if s.indexes.DiskFull() {
		out = append(out, warning.DiskFull.Each("the file index waits for room on its disk; free some space, "+
			"or writes will stop unless another voter can take over")...)
	}
	return append(out, warning.AuditFailing.Each(s.secrets.audit.Warnings()...)...)
}

// watchFileWarnings keeps a copy of fileWarnings until ctx ends, because an actor must not wait for a disk.
func (s *serving) watchFileWarnings(ctx context.Context, e env.Env) error {
	for e.Sleep(ctx, reloadInterval) {
		// These two calls only use this task as their timer, and do nothing in most rounds.
		s.retireUnconfigured()  // the cluster may get its first credential at any time
		s.secrets.tokens.Save() // ends its warning once the disk has room
		s.lastFileWarnings.Store(new(s.fileWarnings()))
	}
	return nil
}

// reportedWarnings returns the warnings that the worker reports to the master. It does not block. OneWay lists the
// peers that reach this node while it cannot connect to them.
func (s *serving) reportedWarnings() []*messages.Warning {
	return slices.Concat(*s.lastFileWarnings.Load(), s.sealer.Warnings(),
		warning.PeerUnreachable.Each(s.node.OneWay()...), s.issuers.Warnings(), s.mirror.Warnings(),
		s.replayer.Warnings(), s.webhooks.Warnings(), warning.FormatMismatch.Each(s.node.FormatMismatches()...))
}

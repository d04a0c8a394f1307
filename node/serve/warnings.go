package serve

import (
	"slices"
	"sync/atomic"

	"tiercel/cluster/warning"
	"tiercel/messages"
)

// ownWarnings returns what /cluster/status of this node says about the node, with or without a master.
func (s *serving) ownWarnings() []*messages.Warning {
	node := string(s.data.Dir.Identity().NodeID)
	out := append(warning.Unprotected.Each(s.cfg.Warnings()...), warning.OnNode(node, s.fileWarnings())...)
	if s.identity != nil { // nil early in the start
		out = append(out, s.identity.Warnings()...)
	}
	return out
}

// fileWarnings returns the warnings about certificates, tokens, link secrets, keys, the index and the audit log. It
// may wait for a disk.
func (s *serving) fileWarnings() []*messages.Warning {
	out := warning.ReloadFailed.Each(s.secrets.peers.Warnings()...)
	out = append(out, s.secrets.keys.Warnings()...)
	if t := s.secrets.tokens; t != nil {
		out = append(out, warning.ReloadFailed.Each(t.Warnings()...)...)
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

// watchWarnings returns the function from which the worker gets the warnings that it reports to the master. An actor
// must not wait, so a goroutine looks at the files.
func (s *serving) watchWarnings() func() []*messages.Warning {
	var ofFiles atomic.Pointer[[]*messages.Warning]
	ofFiles.Store(new(s.fileWarnings()))
	s.secrets.watches.Go(func() {
		for sleep(s.secrets.base, reloadInterval) {
			ofFiles.Store(new(s.fileWarnings()))
		}
	})
	return func() []*messages.Warning {
		out := slices.Concat(*ofFiles.Load(), s.sealer.Warnings(), warning.PeerUnreachable.Each(s.node.OneWay()...))
		out = slices.Concat(out, s.issuers.Warnings(), s.mirror.Warnings())
		if redone := s.notices.Load(); redone != nil {
			out = append(out, warning.ChangesRedone.Each(*redone...)...)
		}
		return out
	}
}

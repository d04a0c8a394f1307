package simtest

import (
	"bytes"
	"slices"

	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/messages"
)

// This file checks invariant 19: a read returns the original content or an error.

// wrongKeys is a keyring whose secrets do not match their ids.
type wrongKeys struct{ model.Keys }

func (wrongKeys) ByID(id model.KeyID) (model.Key, error) {
	return model.Key{ID: id, Secret: new([32]byte)}, nil
}

// checkRanges reads a whole file and a random range. It also reads an encrypted file without keys, and with wrong ones.
func (w *spaceWorld) checkRanges(n *siteNode, path string) error {
	found, err := n.edge.Stat(n.ctx, clientTenant, path, true)
	if err != nil {
		return err
	}
	row, random := found.Row, w.world.Rand()
	want := w.model.payloads[payloadKey(row)].body
	read := func(e *edge.Client, from, to int) error {
		got := make([]byte, to-from)
		err := e.ReadAt(n.ctx, clientTenant, path, row, uint64(from), got)
		if err == nil && !bytes.Equal(got, want[from:to]) {
			w.a.violate("a read of %s returns other bytes than the content, from %d to %d", path, from, to)
		}
		return err
	}
	from := random.IntN(len(want))
	for _, err := range []error{read(n.edge, 0, len(want)), read(n.edge, from, from+1+random.IntN(len(want)-from))} {
		if err != nil && !w.a.transient(err) && n.stillExists(path, row) {
			w.a.violate("a read of %s fails: %v", path, err)
		}
	}
	if row.Manifest != 0 &&
		slices.ContainsFunc(found.Volumes, func(v *messages.VolumeRow) bool { return v.Erasure != 0 }) {
		w.a.count("coded manifest")
	}
	if row.Encryption != nil {
		config := n.config
		config.Keys = [...]model.Keys{nil, wrongKeys{}}[random.IntN(2)]
		if read(edge.New(config), from, len(want)) == nil {
			w.a.violate("the encrypted file %s is readable without its key", path)
		}
		w.a.count("read without the key")
	}
	return nil
}

// stillExists reports whether the cluster confirms that a version is still at its path.
func (n *siteNode) stillExists(path string, row *messages.FileRow) bool {
	now, err := n.edge.StatVersion(n.ctx, clientTenant, path, row.VersionID(), false)
	return err == nil && !now.Unchecked
}

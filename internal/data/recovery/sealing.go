package recovery

import (
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/kv"
)

// sealingKeys is the prefix of the catalog's rows of sealing keys. Those encrypt the secrets in the catalog, such as
// the private key of the CA.
var sealingKeys = table.Access.Prefix + access.RowKey(&messages.AccessRow{Kind: &messages.AccessRow_SealingKey{}})

// NeedsSealingFile reports whether a row of a catalog names a sealing key that no keyring wraps. Such a key exists only
// in the data directories.
func NeedsSealingFile(p kv.Pair) bool {
	if !strings.HasPrefix(p.Key, sealingKeys) {
		return false
	}
	var row messages.AccessRow
	return messages.DecodeStored([]byte(p.Value), &row) == nil && len(row.GetSealingKey().GetWrapped()) == 0
}

func (b *base) needsSealingFile() (needs bool) {
	kv.Each(b.index, sealingKeys, func(key, value string) {
		needs = needs || NeedsSealingFile(kv.Pair{Key: key, Value: value})
	})
	return needs
}

// lacksKeys reports whether a directory may lack the cluster's current keys. That is the case if it is a new directory
// in place of a lost one, or if its node was removed, which makes the cluster replace the keys.
func (d *source) lacksKeys() bool { return d.node.Returning() || d.successor != nil }

func (b *base) authorities() (rows []*messages.AccessRow) {
	prefix := table.Access.Prefix + access.RowKey(&messages.AccessRow{Kind: &messages.AccessRow_Authority{}})
	kv.Each(b.index, prefix, func(_, value string) {
		if row := new(messages.AccessRow); messages.DecodeStored([]byte(value), row) == nil {
			rows = append(rows, row)
		}
	})
	return rows
}

// retireAuthorities marks all certificate authorities of a backup's catalog as not signing, because the backup may
// predate the withdrawal of a CA or the removal of a node. Nodes trust no authority of such a catalog, and the first
// node replaces them all when it starts. The same applies if the first node's data directory was lost, and with it the
// key of the signer, or if that node was removed.
func (s *sources) retireAuthorities(b *base, now time.Time) error {
	rows := b.authorities()
	if !s.report.Backup && !s.dirs[0].lacksKeys() {
		// The CA stays. The recovered catalog may lack a removal that the first node has missed, and the certificate of
		// that node would then still be valid.
		if len(rows) > 0 {
			s.report.note("if the first node was down or cut off during the removal of a node, block that node " +
				"before you start; see docs/operations/certificates.md#recovery")
		}
		return nil
	}
	// noCertificate is nil if the directory has a certificate, which shows that the cluster has a managed CA.
	_, noCertificate := s.dirs[0].dir.FS.Stat(datadir.CertificateFile) // the backup may predate --secure
	if s.report.NewCA = len(rows) > 0 || noCertificate == nil; s.report.NewCA {
		s.report.note("the first start replaces the CA and the sealing key, so that removed nodes stay out")
	}
	if len(rows) == 0 {
		return nil
	}
	for _, row := range rows {
		row.GetAuthority().Signs = false
	}
	res, err := b.cat.Apply(b.cat.Applied()+1, &messages.Command{
		ProposedUnixMs: now.UnixMilli(),
		Kind:           &messages.Command_ChangeAccess{ChangeAccess: &messages.ChangeAccess{Put: rows}},
	})
	if err != nil {
		return err
	}
	return res.Err(b.op)
}

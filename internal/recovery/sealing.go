package recovery

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
	"tiercel/store/kv"
)

var sealingKeys = table.Access.Prefix + access.RowKey(&messages.AccessRow{Kind: &messages.AccessRow_SealingKey{}})

// NeedsSealingFile reports whether a row of a catalog names a sealing key that no keyring wraps. Such a key exists only
// in the data directories.
func NeedsSealingFile(p kv.Pair) bool {
	if !strings.HasPrefix(p.Key, sealingKeys) {
		return false
	}
	var row messages.AccessRow
	return proto.Unmarshal([]byte(p.Value), &row) == nil && len(row.GetSealingKey().GetWrapped()) == 0
}

func (b *base) needsSealingFile() (needs bool) {
	kv.Each(b.ix, sealingKeys, func(key, value string) {
		needs = needs || NeedsSealingFile(kv.Pair{Key: key, Value: value})
	})
	return needs
}

package access

import (
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// item is a row of the cluster, or a token or key of a file.
//
// Tokens and principals stay encoded until they are requested by name or id. Decoded, 10,000 of them add a quarter of a
// million objects to every garbage collection.
type item struct {
	decoded atomic.Pointer[messages.AccessRow]
	who     atomic.Pointer[model.Principal] // in a file; a cache for a principal's row
	caller  atomic.Pointer[caller]          // a cache
	secret  atomic.Pointer[string]          // of a key; a cache unless it is in a file

	encoded []byte
	digest  uint64
	inFile  bool
}

func fileItem(who model.Principal) *item {
	it := &item{inFile: true}
	it.who.Store(&who)
	return it
}

func rowItem(row *messages.AccessRow, digest uint64) *item {
	it := &item{digest: digest}
	if encoded, err := proto.Marshal(row); err == nil && (row.GetToken() != nil || row.GetPrincipal() != nil) {
		it.encoded = encoded
	} else {
		it.decoded.Store(row)
	}
	return it
}

// peek returns the row without caching it. It returns nil for a nil item, and in a file.
func (it *item) peek() *messages.AccessRow {
	if it == nil || it.inFile {
		return nil
	}
	row := it.decoded.Load()
	if row == nil {
		row = new(messages.AccessRow)
		_ = messages.DecodeStored(it.encoded, row) // rowItem has encoded it
	}
	return row
}

// rowOf returns the row of an item, the same one for each call, or nil.
func rowOf(it *item, found bool) *messages.AccessRow {
	if !found {
		return nil
	}
	if it.decoded.Load() == nil {
		it.decoded.CompareAndSwap(nil, it.peek())
	}
	return it.decoded.Load()
}

func principalOf(row *messages.AccessRow) model.Principal {
	return model.Principal{
		Name: row.Name, Tenant: row.Tenant, ID: row.Id, Source: model.SourceCluster, Expires: expiryOf(row),
		Role: model.Role(row.GetPrincipal().GetRole()), Grants: GrantsOf(row.GetPrincipal().GetGrants()),
	}
}

package links

import (
	"context"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// lastUnixMs is the end of the year 9999. HTTP and RFC 3339 have no later dates.
const lastUnixMs = 253_402_300_799_999

// imported returns a copy of an entry of the other cluster, without the attributes that no client could have stored.
func imported(sent *messages.LinkEntry) (_ *messages.LinkEntry, err error) {
	if !sent.Present() {
		return sent, nil
	}
	e := link.Portable(sent)
	// An entry that is present and has no file is the record of a release.
	if e.Row == nil {
		e.Release.CreatedUnixMs = min(max(e.Release.CreatedUnixMs, 0), lastUnixMs)
		return e, nil
	}
	e.MovedStamp = sent.MovedStamp
	if a, hidden := link.HiddenAt(sent); hidden {
		link.HideAt(e, a)
	}
	e.Row.ContentType = model.DecodeContentType(e.Row.ContentType)
	e.Row.ModifiedUnixMs = min(max(e.Row.ModifiedUnixMs, 0), lastUnixMs)
	e.Row.Digests = messages.DigestsOf(e.Row.Digests.Request()) // without unknown fields
	if !e.Row.Digests.Valid() {
		e.Row.Digests = nil
	}
	e.Row.Meta, err = model.ImportMeta(e.Row.Meta)
	return e, err
}

// importedChange returns a change for the link that ref names, with the entries of an offer imported.
func (s *Service) importedChange(
	ctx context.Context, ref *messages.LinkRef, sent *messages.ChangeLink,
) (_ *messages.ChangeLink, err error) {
	change := &messages.ChangeLink{Ref: ref, Kind: sent.GetKind()}
	if offer := sent.GetOffer(); offer != nil {
		if len(offer.Entries) > link.MaxEntries {
			return nil, invalid("an offer has at most %d entries", link.MaxEntries)
		}
		entries := make([]*messages.LinkEntry, len(offer.Entries))
		imports := s.importer(ref)
		for i, e := range offer.Entries {
			if entries[i], err = imports.entry(ctx, e); err != nil {
				return nil, err
			}
		}
		change.Kind = &messages.ChangeLink_Offer{Offer: &messages.LinkEntries{Entries: entries}}
	}
	return change, nil
}

package files

import (
	"context"
	"slices"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/download"
	"tiercel/messages"
)

const (
	// locateBytes is the least content for which a second request to its holder is worthwhile.
	locateBytes = 1 << 20
	// maxLocations covers at least 256 GiB of full extents.
	maxLocations = 32768
)

// spanToLocate returns the bytes that a GET with ?locate asks for. It returns false if the request gets its usual
// response: the content is small, or a condition or the range decides otherwise.
func spanToLocate(c *request.Call, row *messages.FileRow, cond *readConditions) (parse.Span, bool) {
	span := parse.Span{To: int64(row.SizeBytes)}
	if outcome := cond.evaluate(row); !c.HTTP.IsGet() || outcome == failed || outcome == notModified {
		return span, false
	}
	if c.Headers.Range != nil {
		spans, err := parse.Range(c.Headers.Range, span.To)
		if err != nil || len(spans) != 1 || !cond.rangeHolds(row) {
			return span, false
		}
		span = spans[0]
	}
	return span, span.Bytes() >= locateBytes
}

// sendLocations answers 300 with the holders of a span, or sends the content if spanToLocate says so.
func sendLocations(
	c *request.Call, ctx context.Context, src *download.Source, cond *readConditions, volumes []*messages.VolumeRow,
) error {
	span, large := spanToLocate(c, src.Row, cond)
	if !large {
		return sendVersion(c, ctx, src, cond)
	}
	found := &messages.ReadManifestReply{Extents: src.Row.Extents, Volumes: volumes}
	var err error
	// A file with many extents has them in a manifest, not in its row. That is not_found once the version is gone, and
	// sendStored then looks the file up again.
	if src.Row.Manifest != 0 {
		found, err = src.Gateway.ManifestRange(ctx, src.Tenant, src.Path, src.Row, uint64(span.From), uint64(span.To))
	}
	if model.CodeOf(err) == model.CodeNotFound {
		return download.ErrVersionGone
	}
	if err != nil {
		return err
	}
	c.HTTP.Response.Header.Set("Cache-Control", "no-store")
	return c.AnswerValueAs(fasthttp.StatusMultipleChoices, api.Locations{Ranges: locate(found, span)})
}

// locate returns the holders of a span. It joins neighbouring extents that have the same holders. A coded extent
// has none, because no node can read it alone.
func locate(found *messages.ReadManifestReply, span parse.Span) (ranges []api.Location) {
	holders := map[uint64][]string{}
	for _, v := range found.Volumes {
		for _, m := range v.Members {
			// Copies are verified only when their volume is sealed. An unverified copy of a sealed one may be
			// incomplete.
			if !v.Scheme().Coded() && (m.Verified || v.State == messages.VolumeState_OPEN) {
				holders[v.Id] = append(holders[v.Id], messages.NodeOf(m.Disk))
			}
		}
		slices.Sort(holders[v.Id])
		holders[v.Id] = slices.Compact(holders[v.Id]) // a copy may be moving between two disks of a node
	}
	end := int64(found.Start)
	for _, e := range found.Extents {
		from := max(end, span.From)
		end += int64(e.ContentBytes())
		length := min(end, span.To) - from
		nodes := holders[e.Volume]
		switch last := len(ranges) - 1; {
		// The extent is outside of the span.
		case length <= 0:
		case last >= 0 && slices.Equal(ranges[last].NodeIDs, nodes):
			ranges[last].LengthBytes += length
		case len(ranges) == maxLocations:
			return ranges
		default:
			nodes = append([]string{}, nodes...) // never null in JSON
			ranges = append(ranges, api.Location{OffsetBytes: from, LengthBytes: length, NodeIDs: nodes})
		}
	}
	return ranges
}

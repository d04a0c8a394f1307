package links

import (
	"context"

	"tiercel/messages"
)

const (
	incomplete = "not all files of the release have arrived; it is tried again"
	isBound    = "its id or upstream commit stands for other content in the receiving cluster; delete the release"
	isCurrent  = "the receiving cluster keeps this release until the next one has arrived"
	nameUsed   = "its name, a tag or a branch has meant another release in the receiving cluster, or it " +
		"would undo a change there; a principal that may delete must confirm it with 'tiercel release tag', " +
		"or remove it"
)

// sendRelease sends the files of a release that the other cluster lacks, and then offers its record again. The first
// file with a problem holds the release.
func (l *sender) sendRelease(ctx context.Context, record *transfer) error {
	query := &messages.LinkQuery{Of: messages.LinkQuery_RELEASE, Paths: []string{record.entry.Path}}
	for more := true; more; more = query.After != "" {
		page, err := l.from.query(ctx, query)
		if err != nil {
			return err
		}
		files, err := l.sendReleaseFiles(ctx, page.Entries)
		if err != nil {
			return err
		}
		for _, t := range files {
			if !t.ack.Sent {
				record.done(t.ack.Reason)
				return nil
			}
		}
		query.After = page.Next
	}
	verdicts, err := l.offer(ctx, []*messages.LinkEntry{record.entry})
	// All files were sent, yet the receiver still asks for some. The release is held and tried again.
	if err == nil && !record.decided(messages.LinkVerdict(verdicts[0])) {
		record.done(incomplete)
	}
	return err
}

// sendReleaseFiles returns the outcome of each file. The files are in no queue, so nothing is acknowledged.
func (l *sender) sendReleaseFiles(ctx context.Context, entries []*messages.LinkEntry) (all []*transfer, _ error) {
	verdicts, err := l.offer(ctx, entries)
	if err != nil {
		return nil, err
	}
	var whole, inParts []*transfer
	for i, entry := range entries {
		// The reason is preset for a file that gets no outcome, because another transfer of its path is in progress.
		t := &transfer{entry: entry, ack: &messages.LinkAck{Reason: incomplete}}
		switch all = append(all, t); {
		case t.decided(messages.LinkVerdict(verdicts[i])):
		case entry.Row.GetSizeBytes() <= l.stride.Load():
			whole = append(whole, t)
		default:
			inParts = append(inParts, t)
		}
	}
	if err := l.sendWhole(ctx, whole); err != nil {
		return nil, err
	}
	return all, l.each(ctx, len(inParts), window/2, func(ctx context.Context, i int) error {
		return l.sendInParts(ctx, inParts[i])
	})
}

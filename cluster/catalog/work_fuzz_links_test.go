package catalog_test

import (
	"tiercel/cluster/link"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// untilFinished repeats a command until it has a result.
func (m meter) untilFinished(cmd *messages.Command) {
	for unfinished := true; unfinished; {
		unfinished = m.apply(cmd).Unfinished != ""
	}
}

// sendRelease publishes a directory, perhaps before it is linked. A walk finds the release, and it is acknowledged.
func (m meter) sendRelease(dir string) {
	record := release.NamePath(dir, "a")
	m.untilFinished(publishFrom("", dir, "a"))
	m.link()
	m.untilFinished(enqueue(record))
	m.readLink(&messages.LinkQuery{Of: messages.LinkQuery_RELEASE, Paths: []string{record}})
	for _, in := range m.readLink(&messages.LinkQuery{Of: messages.LinkQuery_PATHS,
		Paths: []string{record}}).GetEntries() {
		acks := &messages.LinkAcks{Acks: []*messages.LinkAck{{Path: record, Change: in.Pending.GetChange(),
			Sent: true}}}
		m.untilFinished(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Ack{Ack: acks}}))
	}
}

// receiveRelease replaces a directory by a release of the other cluster, and deletes that. Both are conflicts.
func (m meter) receiveRelease(dir string) {
	r := &messages.Release{Directory: dir, Name: "a", Key: release.Hash("a")}
	record := &messages.LinkEntry{Path: release.NamePath(dir, r.Name), Release: r, Stamp: &messages.LinkStamp{
		Link: 7, Epoch: 2, TimeUs: 1, Activation: &messages.LinkStamp{Link: 7, Epoch: 2, TimeUs: 1, Published: true},
	}}
	m.untilFinished(offer(record))
	for n := range costlyFiles {
		path := costlyPath(dir, n+costlyFiles/2)[len(dir):]
		f := file(release.FilesDir(dir, r.Key)+path, 0)
		f.LinkStamp, f.Meta = link.ReleaseFileStamp(7, 1), m.c.Version("default", costlyPath(dir, n), 0).GetMeta()
		m.apply(putFile(&messages.PutFile{File: f}))
		release.AddFile(r, &messages.ListedFile{Path: path, Row: &messages.FileRow{Crc32C: f.Crc32C}})
	}
	r.Id = release.ID(r)
	m.untilFinished(offer(record))
	m.untilFinished(offer(&messages.LinkEntry{
		Path: record.Path, Stamp: &messages.LinkStamp{Link: 7, Epoch: 3, TimeUs: 1, Origin: 9},
	}))
}

package s3

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"tiercel/httpapi/s3/s3err"
	"tiercel/internal/multipart"
	"tiercel/messages"
)

type partEntry struct {
	PartNumber         int
	LastModified, ETag string `xml:",omitempty"`
	Size               uint64
	Sum                sum
}

// uploadEntry describes an upload. In firstUploads one without an id is a common prefix.
type uploadEntry struct {
	Key, UploadId, Initiated, StorageClass string
	Initiator, Owner                       owner
	ChecksumAlgorithm, ChecksumType        string `xml:",omitempty"`
}

func (r *request) describeUpload(id string, upload *messages.MultipartRow) uploadEntry {
	row := upload.File
	algorithm, kind := announced(row)
	return uploadEntry{
		upload.Key, id, timestamp(modified(row)), classOf(row.TierAsked), *r.owner(), *r.owner(),
		algorithm.Upper(), kind,
	}
}

func (r *request) listParts() error {
	after, badMarker := count("part-number-marker", r.param("part-number-marker"), 0)
	most, badSize := r.pageSize("max-parts")
	if err := cmp.Or(badMarker, badSize); err != nil {
		return err
	}
	upload, err := r.findUpload()
	if err != nil {
		return err
	}
	out := struct {
		Bucket string
		uploadEntry
		partsPage
	}{r.bucket, r.describeUpload(r.uploadID(), upload.Row), partsPage{PartNumberMarker: after, MaxParts: most}}
	var parts []*messages.ListedFile
	if most > 0 {
		parts, out.IsTruncated, err = upload.Parts(r.ctx, multipart.PartName(int32(min(after, maxParts))), most)
		if err != nil {
			return r.uploadError(err)
		}
	}
	for _, part := range parts {
		out.NextPartNumberMarker, _ = strconv.Atoi(part.Path) // only putPart names these parts
		entry := partEntry{
			PartNumber: out.NextPartNumberMarker, LastModified: timestamp(modified(part.Row)), ETag: etagOf(part.Row),
			Size: part.Row.SizeBytes,
		}
		if out.ChecksumAlgorithm != "" {
			entry.Sum = storedSum(part.Row)
		}
		out.Part = append(out.Part, entry)
	}
	out.ChecksumAlgorithm, out.ChecksumType = cmp.Or(out.ChecksumAlgorithm, "null"), cmp.Or(out.ChecksumType, "null")
	return r.reply("ListPartsResult", out)
}

// listUploads lists the uploads of a bucket, by key and then by age. A marker is a position in that order: its upload
// may have ended.
func (r *request) listUploads() error {
	l, err := r.newListing("max-uploads")
	if err != nil {
		return err
	}
	after := uploadEntry{Key: r.param("key-marker"), UploadId: r.param("upload-id-marker")}
	if after.Key != "" && after.UploadId != "" && !isUploadID(after.UploadId) {
		return s3err.InvalidArgument("upload-id-marker", after.UploadId, "Invalid uploadId marker")
	}
	found, err := r.firstUploads(&l, after)
	if err != nil {
		return err
	}
	out := struct {
		Bucket, KeyMarker, UploadIdMarker, NextKeyMarker, NextUploadIdMarker string
		MaxUploads                                                           int
		*listing
		Upload []uploadEntry
	}{Bucket: r.bucket, KeyMarker: l.encode(after.Key), UploadIdMarker: after.UploadId, MaxUploads: l.most, listing: &l}
	l.IsTruncated = len(found) > l.most
	for _, u := range found[:min(len(found), l.most)] {
		if l.IsTruncated {
			out.NextKeyMarker, out.NextUploadIdMarker = l.encode(u.Key), u.UploadId
		}
		if u.UploadId == "" {
			l.addPrefix(u.Key)
			continue
		}
		u.Key = l.encode(u.Key)
		out.Upload = append(out.Upload, u)
	}
	return r.reply("ListMultipartUploadsResult", out)
}

// firstUploads returns the entries of a page, and one more if there is one.
func (r *request) firstUploads(l *listing, after uploadEntry) (found []uploadEntry, err error) {
	for next := ""; ; {
		page, err := r.entries(&messages.List{
			Of: messages.List_UPLOADS, Upload: &messages.MultipartRef{Bucket: r.bucket}, After: next,
		})
		if err != nil {
			return nil, err
		}
		for _, listed := range page.Uploads {
			u := r.describeUpload(listed.Ref.Name, listed.Row)
			rest, wanted := strings.CutPrefix(u.Key, l.prefix)
			if head, _, grouped := strings.Cut(rest, l.delimiter); grouped && l.delimiter != "" {
				u = uploadEntry{Key: l.prefix + head + l.delimiter}
			}
			follows := u.Key > after.Key || u.Key == after.Key && after.UploadId != "" && u.UploadId > after.UploadId
			if wanted && follows {
				found = append(found, u)
			}
		}
		slices.SortFunc(found, func(a, b uploadEntry) int {
			return cmp.Or(strings.Compare(a.Key, b.Key), strings.Compare(a.UploadId, b.UploadId))
		})
		found = slices.Compact(found)
		found = found[:min(len(found), l.most+1)]
		if next = page.Next; next == "" {
			return found, nil
		}
	}
}

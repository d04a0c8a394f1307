package namespace

import (
	"strings"

	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// Package uploads has the rules for multipart uploads. This layer reads their parts, because those refer to records.

// MultipartName returns the name of an upload's row.
func MultipartName(tenant string, ref *messages.MultipartRef) string {
	return tenant + "\x00" + ref.GetBucket() + "\x00" + ref.GetName()
}

// PartsOf returns the prefix of the names of an upload's part rows.
func PartsOf(multipartName string, id uint64) string {
	return multipartName + "\x00" + table.Hex(id, 16) + "\x00"
}

// ParseMultipart splits the name of the row of an upload or a part. Only the latter has the upload's id.
func ParseMultipart(name string) (tenant string, ref *messages.MultipartRef) {
	var fields [5]string
	copy(fields[:], strings.Split(name, "\x00"))
	id, _ := table.ParseHex(fields[3], 16)
	return fields[0], &messages.MultipartRef{Bucket: fields[1], Name: fields[2], Id: id, Part: fields[4]}
}

// Multipart returns the row of an upload, or nil.
func (c *State) Multipart(tenant string, ref *messages.MultipartRef) *messages.MultipartRow {
	row := table.Multiparts.Get(c, MultipartName(tenant, ref))
	if id := ref.GetId(); id != 0 && id != row.GetFile().GetVersion() {
		return nil
	}
	return row
}

// Part returns the row of a part, or nil. An upload that has ended has no parts.
func (c *State) Part(tenant string, ref *messages.MultipartRef) *messages.FileRow {
	id := c.Multipart(tenant, ref).GetFile().GetVersion()
	return table.Parts.Get(c, PartsOf(MultipartName(tenant, ref), id)+ref.GetPart())
}
